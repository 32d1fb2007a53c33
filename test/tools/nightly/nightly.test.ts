import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { WAIT_MS } from '../../harness/waits.ts'
import { CAMPAIGN_FILES } from '../campaigns/all.ts'
import { PARTS } from './parts.ts'
import { runParts } from './run.ts'

describe('the nightly run', () => {
  let dir: string
  beforeEach(() => void (dir = mkdtempSync(path.join(tmpdir(), 'hearsay-nightly-'))))
  afterEach(() => rmSync(dir, { recursive: true }))

  async function outcomesOf(scripts: Record<string, string>, msMax = WAIT_MS): Promise<string[]> {
    const parts = Object.entries(scripts).map(([name, code]) => ({ name, command: ['-e', code] }))
    const outcomes = []
    for await (const { outcome } of runParts(parts, dir, msMax)) outcomes.push(outcome)
    return outcomes
  }

  it('has every campaign but that of the virtual machine, which the release list names', () => {
    const run = new Set(PARTS.map(({ command }) => command[1]))
    assert.deepEqual(
      [...CAMPAIGN_FILES.keys()].filter((name) => !run.has(name)),
      ['vm'],
    )
  })

  it('goes on after a failure, and later repeats only what has not passed', async () => {
    const fails = 'console.error("why"); process.exit(1)'
    assert.deepEqual(await outcomesOf({ a: fails, b: '0' }), ['failed', 'passed'])
    assert.equal(readFileSync(path.join(dir, 'a.log'), 'utf8'), 'why\n')
    assert.deepEqual(await outcomesOf({ a: '0', b: fails }), ['passed', 'passed'])
  })

  it('ends a part that takes too long', async () => {
    assert.deepEqual(await outcomesOf({ a: 'setInterval(() => {}, 1000)' }, 1), ['timed out'])
  })
})
