/** The advice about maps and leaves can be typed as it is. */
import assert from 'node:assert/strict'
import type { Status } from '../../../../src/api/daemon.ts'
import type { Check } from '../../../../src/cli/health/check.ts'
import { createLeafProblemChecks, createMapChecks } from '../../../../src/cli/health/map-checks.ts'
import { evaluateChecks, runChecks } from '../../../../src/cli/health/checks.ts'
import { adviseOnLeafProblem } from '../../../../src/text/leaves.ts'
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

  it('names the first silent leaf', () => {
    const silent = (...names: string[]) =>
      textOf(createLeafProblemChecks, {
        leaves: { problems: [{ kind: 'silent', count: names.length, names }] },
      })
    assert.match(silent('pump-1'), /"hearsay remove --revoke pump-1"/)
    assert.match(
      silent('pump-1', 'pump-2'),
      /If pump-1 will not return: "hearsay remove --revoke pump-1"/,
    )
  })

  it('names the map that a leaf reports, if that is safe to type', () => {
    const advice = (detail: string) => adviseOnLeafProblem('pump-1', { kind: 'diverged', detail })
    assert.match(advice('map prices, stock'), /"hearsay map resync prices"/)
    assert.match(advice('map a;reboot'), /^(?!.*reboot).*"hearsay map resync MAP"/)
  })

  it('is one alarm for a full outbox, but two findings for scripts', () => {
    const full = (name: string) => [{ kind: 'full', count: 1, names: [name] }]
    const withFullMap = (name: string): Status => ({
      ...status,
      maps: { held: 2, problems: full(name) },
      leaves: {
        listed: 1,
        connected: 1,
        connectedMax: 9,
        olderMembers: [],
        problems: full('pump-1'),
      },
    })
    const { problems } = evaluateChecks(withFullMap('pump-1'), NOW)
    assert.match(problems.join('\n'), /^Full.*runs forward for --map pump-1.*$/)
    assert.equal(
      runChecks(withFullMap('pump-1'), NOW).filter(({ level }) => level === 'problem').length,
      2,
    )
    assert.equal(evaluateChecks(withFullMap('prices'), NOW).problems.length, 2)
  })
})
