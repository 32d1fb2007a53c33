/** The metrics of leaves and named maps: totals only. A fleet that has neither gets no samples. */
import type { Status } from '../../api/daemon.ts'
import { MAP_PROBLEMS } from '../../api/map-status.ts'
import type { Sample } from './redis-metrics.ts'

interface MapMetric {
  name: string
  help: string
  label?: string
  read: (status: Status) => Sample[]
}

const one = (value: number | undefined): Sample[] =>
  value === undefined ? [] : [{ labels: {}, value }]

export const MAP_METRICS: readonly MapMetric[] = [
  {
    name: 'hearsay_maps',
    help: 'Maps that this daemon holds, with default.',
    read: ({ maps }) => one(maps?.held),
  },
  {
    name: 'hearsay_maps_with_problem',
    help: `Maps that have this problem: ${MAP_PROBLEMS.join(', ')}.`,
    label: 'problem',
    read: ({ maps }) =>
      (maps === undefined ? [] : MAP_PROBLEMS).map((problem) => ({
        labels: { problem },
        value: maps?.problems.find(({ kind }) => kind === problem)?.count ?? 0,
      })),
  },
  {
    name: 'hearsay_leaves',
    help: 'Leaves in the roster.',
    read: ({ leaves }) => one(leaves?.listed),
  },
  {
    name: 'hearsay_leaves_connected',
    help: 'Leaves that are connected to this member.',
    read: ({ leaves }) => one(leaves?.connected),
  },
  {
    name: 'hearsay_leaves_limit',
    help: 'The setting connections.leaves.',
    read: ({ leaves }) => one(leaves?.connectedMax),
  },
  {
    name: 'hearsay_leaf_connected',
    help: '1 if this leaf has a member; absent on a member.',
    read: ({ leaf }) => one(leaf && +(leaf.member !== undefined)),
  },
]
