/** The advice about maps and leaves can be typed as it is. */
import assert from 'node:assert/strict'
import type { Status } from '../../../../src/api/daemon.ts'
import type { Check } from '../../../../src/cli/health/check.ts'
import { createLeafProblemChecks, createMapChecks } from '../../../../src/cli/health/map-checks.ts'
import { NOW, status } from '../../../harness/status-fixture.ts'

function textOf(createChecks: (one: Status) => Check[], changes: object): string {
  const changed = { ...status, ...changes }
  return createChecks(changed)
    .map((check) => check.problem(changed, NOW) ?? check.note?.(changed, NOW))
    .join('\n')
}

describe('the advice of doctor', () => {
  it('names the first map that has a problem', () => {
    const problems = [{ kind: 'stuck', count: 2, names: ['pump-1', 'pump-2'] }]
    const text = textOf(createMapChecks, { maps: { held: 3, problems } })
    assert.match(text, /"hearsay --map pump-1 doctor"/)
  })

  it('names a leaf to revoke only if there is one', () => {
    const silent = (...names: string[]) =>
      textOf(createLeafProblemChecks, {
        leaves: { problems: [{ kind: 'silent', count: names.length, names }] },
      })
    assert.match(silent('pump-1'), /"hearsay remove --revoke pump-1"/)
    assert.match(silent('pump-1', 'pump-2'), /"hearsay remove --revoke NAME"/)
  })
})
