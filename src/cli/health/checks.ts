/**
 * The checks of a daemon, the most important first. Each is a pure function of a status. It returns a problem that needs a
 * person, with what to do, or nothing. It also has a text for when all is fine.
 *
 * `hearsay status` shows the problems, `hearsay doctor` every check.
 */
import type { Finding } from '../../api/web-ui.ts'
import { adminKeyCheck } from './admin-key-check.ts'
import type { Check } from './check.ts'
import { demoteConsequences } from './consequences.ts'
import type { Status } from '../../api/daemon.ts'
import { arrivals, expired } from './expiry-checks.ts'
import { memberChecks } from './member-checks.ts'
import { notJoinedCheck, rosterCheck } from './roster-check.ts'
import { damage, rollback, space, store, storeCheck } from './store-checks.ts'
import { clock, heap, loop, adaptChecksToSystemd } from './machine-checks.ts'
import { completeness, difference, doubts, gossip, lost, removals, silence } from './peer-checks.ts'
import { lag, packets } from './lag-checks.ts'
import { order } from './order-check.ts'
import { appenderChecks } from './appender-checks.ts'
import { certificateChecks } from './certificate-check.ts'
import { httpCheck } from './http-check.ts'
import {
  isLeafWithoutDefaultMap,
  createLeafProblemChecks,
  leafCompleteness,
  leaves,
  link,
  createMapChecks,
} from './map-checks.ts'

/** The most important first. */
export const CHECKS: readonly Check[] = [
  store,
  damage,
  storeCheck,
  rollback,
  space,
  removals,
  doubts,
  ...memberChecks,
  completeness,
  silence,
  packets,
  lag,
  difference,
  order,
  clock,
  lost,
  gossip,
  loop,
  expired,
  heap,
]

/** A leaf has no list of members, and no network key. */
const LEAF_CHECKS = [
  link,
  ...CHECKS.filter((check) => !memberChecks.includes(check)).map((check) =>
    check === completeness ? leafCompleteness : check,
  ),
]

/** A daemon without a roster, leaves, maps or an HTTP port gets no check of them. */
function selectHealthChecks(status: Status): readonly Check[] {
  const { roster, http, leaf } = status
  const ofLeaf = isLeafWithoutDefaultMap(status) ? [link, space, loop, heap] : LEAF_CHECKS
  const checks = [
    ...(leaf ? ofLeaf : CHECKS),
    ...(status.appenders ? appenderChecks : []),
    ...(status.expiredOnArrival ? [arrivals] : []),
    ...(status.leaves ? [leaves, ...createLeafProblemChecks(status)] : []),
    ...createMapChecks(status),
    ...(roster ? [rosterCheck, adminKeyCheck] : []),
    ...(status.peerWithRoster ? [notJoinedCheck] : []),
    ...(http ? [httpCheck(http)] : []),
    ...certificateChecks(status),
  ]
  return adaptChecksToSystemd(checks, status)
}

export function runChecks(status: Status, now: number): Finding[] {
  return selectHealthChecks(status).map((check): Finding => {
    const problem = check.problem(status, now)
    if (problem !== undefined) return { check: check.name, level: 'problem', text: problem }
    const note = check.note?.(status, now)
    if (note !== undefined) return { check: check.name, level: 'note', text: note }
    return { check: check.name, level: 'ok', text: check.fine(status) }
  })
}

/** Problems and notes as whole sentences, the most important first. */
export function evaluateChecks(
  status: Status,
  now: number,
): { problems: string[]; notes: string[] } {
  const findings = demoteConsequences(runChecks(status, now), status)
  const textsAt = (wanted: Finding['level']): string[] =>
    findings.filter(({ level }) => level === wanted).map(({ text }) => text)
  return { problems: textsAt('problem'), notes: textsAt('note') }
}
