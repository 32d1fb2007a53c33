/** What a build removes from the previous one. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { removeStaleOutputs } from '../../../src/build/stale.ts'

describe('a build', () => {
  const project = mkdtempSync(path.join(tmpdir(), 'hearsay-build-'))
  after(() => rmSync(project, { recursive: true }))

  it('deletes stale compiled files, even in a source tree that has only src/', () => {
    const dist = path.join(project, 'dist')
    mkdirSync(path.join(dist, 'src'), { recursive: true })
    mkdirSync(path.join(project, 'src'))
    writeFileSync(path.join(project, 'src', 'here.ts'), '')
    for (const name of ['here.js', 'gone.js', 'gone.d.ts', 'data.json']) {
      writeFileSync(path.join(dist, 'src', name), '')
    }
    removeStaleOutputs(project, dist)
    const left = ['here.js', 'gone.js', 'gone.d.ts', 'data.json'].filter((name) =>
      existsSync(path.join(dist, 'src', name)),
    )
    assert.deepEqual(left, ['here.js', 'data.json'])
  })
})
