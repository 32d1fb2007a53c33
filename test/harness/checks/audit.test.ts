import assert from 'node:assert/strict'
import { Audit } from './audit.ts'
import { check, CheckFailure } from './check-failure.ts'

describe('an excuse', () => {
  const excuse = { 'leaf-lag': true }
  const fail = (): void => check(false, 'property', () => 'is violated')

  it('applies to a checker that it lists', () => {
    const audit = new Audit()
    audit.judge('complete', fail, excuse)
    audit.judge('complete', () => assert.ok(audit.excuses(excuse)))
    assert.ok(audit.excusesFor('complete', excuse))
    assert.ok(audit.skips('complete', excuse))
    assert.deepEqual(audit.counts.uses, { 'leaf-lag': 4 })
  })

  it('applies to no other checker', () => {
    const audit = new Audit()
    assert.throws(() => audit.judge('sessions', fail, excuse), CheckFailure)
    audit.judge('sessions', () => assert.ok(!audit.excuses(excuse)))
    assert.ok(!audit.excusesFor('sessions', excuse))
    assert.ok(!audit.skips('sessions', excuse))
    assert.deepEqual(audit.counts.uses, {})
  })

  it('cannot be used without a checker', () => {
    const audit = new Audit()
    audit.judge('complete', () => undefined)
    assert.throws(() => audit.excuses(excuse), /must name the checker/)
  })
})
