import assert from 'node:assert/strict'
import { check } from './check.ts'
import { DrawnScript } from './generator.ts'
import { REGRESSIONS } from './regressions.ts'
import { StoredScript } from './script.ts'

describe('in a stored history of the roster,', () => {
  for (const [title, scenario] of Object.entries(REGRESSIONS))
    it(title, () => check(new StoredScript(scenario)))
})

describe('a scenario of the roster', () => {
  it('can be replayed as a seed has recorded it', async () => {
    const drawn = new DrawnScript(1)
    await check(drawn)
    await check(new StoredScript(drawn.scenario))
  })

  it('fails if one of its choices is not offered', async () => {
    const replay = (step: string) => check(new StoredScript({ keys: 1, steps: ['found', step] }))
    await assert.rejects(replay('changeKey on=nobody'), /on=nobody is not offered, only hub/)
    await assert.rejects(replay('changeKey on=hub lost=yes'), /choices that were not offered/)
  })
})
