import assert from 'node:assert/strict'
import { reportOf } from './seeds.ts'
import { historyOf, STORIES } from '../regressions/stories.ts'

describe('histories of keys with a TTL', () => {
  for (const story of STORIES) {
    it(story.name, () => {
      const report = reportOf(historyOf(story))
      if (report !== undefined) assert.fail(report)
    })
  }
})
