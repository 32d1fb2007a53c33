import assert from 'node:assert/strict'
import { cliffOf } from './cliffs.ts'

describe('the campaign `costs`', () => {
  const verdictOf = (cpuMs: number, stallMs: number): string | undefined =>
    cliffOf('bulk', 100, { cpuMs: cpuMs / 100, stallMs: 1 }, { cpuMs, stallMs })

  it('allows a garbage collection within a command of seconds, and none within a short one', () => {
    assert.equal(verdictOf(3_000, 131), undefined)
    assert.equal(verdictOf(300, 131), 'STALL')
  })

  it('allows no longer stall because the command is slower', () => {
    assert.equal(verdictOf(4_800, 400), 'STALL')
  })
})
