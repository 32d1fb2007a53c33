/**
 * One alarm for one cause. A problem that another one explains is shown to people as a note. Scripts
 * still get it as a problem, and the exit code is the same, because the cause remains a problem.
 */
import type { Status } from '../../api/daemon.ts'
import { DEFAULT_MAP } from '../../api/maps.ts'
import { isUnresponsive } from '../output/peer-lines.ts'
import type { Finding } from '../../api/web-ui.ts'

type Explanation = [causes: string[], consequences: string[], applies?: (status: Status) => boolean]

/** By the names of checks. No row leads back to its own cause. */
const EXPLANATIONS: Explanation[] = [
  [['roster'], ['member', 'members'], ({ roster }) => roster?.wasRemoved === true],
  [
    ['member', 'network key', 'members'],
    ['completeness', 'bootstrap'],
    ({ peers }) => peers.length === 0,
  ],
  [['disk space'], ['store', 'maps store-failing']],
  [['store'], ['lag', 'maps store-failing']],
  [['expired data'], ['memory']],
  [
    ['memory'],
    ['completeness', 'lag', 'agreement'],
    ({ counters }) => (counters['itemsLeftOut'] ?? 0) > 0,
  ],
  [['answers'], ['gossip'], ({ peers }) => peers.every((one) => one.gossip || isUnresponsive(one))],
  [['maps full', 'memory'], ['leaves full'], areOnlyOwnMapsFull],
  // The status of a named map has only the leaves that hold it.
  [['memory'], ['leaves full'], ({ map }) => map !== undefined && map.name !== DEFAULT_MAP],
]

/** Whether each leaf with a full map has that problem in its own map, which is full here too. */
function areOnlyOwnMapsFull({ leaves, maps }: Status): boolean {
  const [ofLeaves, ofMaps] = [leaves, maps].map((one) =>
    one?.problems?.find(({ kind }) => kind === 'full'),
  )
  if (ofLeaves === undefined || ofMaps === undefined) return false
  // Of many, both lists name only the first few.
  return ofLeaves.count > ofLeaves.names.length
    ? ofLeaves.count <= ofMaps.count
    : ofLeaves.names.every((name) => ofMaps.names.includes(name))
}

export function demoteConsequences(findings: readonly Finding[], status: Status): Finding[] {
  const failed = new Set(findings.flatMap(({ level, check }) => (level === 'problem' ? check : [])))
  const explained = EXPLANATIONS.flatMap(([causes, consequences, applies]) =>
    causes.some((cause) => failed.has(cause)) && (applies?.(status) ?? true) ? consequences : [],
  )
  return findings.map((one) =>
    one.level === 'problem' && explained.includes(one.check) ? { ...one, level: 'note' } : one,
  )
}
