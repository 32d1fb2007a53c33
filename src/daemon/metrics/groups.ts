/** Every metric that has a description. `GET /v1/metrics` and `hearsay help metrics` read this list. */
import { CERTIFICATE_METRICS, HTTP_METRICS } from './listener-metrics.ts'
import { COUNTERS } from './counter-list.ts'
import { MAP_METRICS } from './map-metrics.ts'
import { FLEET_GAUGES, MEMBER_GAUGES } from './member-metrics.ts'
import { GAUGES, PEER_GAUGES } from './metric-list.ts'
import type { Metric } from './metric.ts'
import { REDIS_METRICS } from './redis-metrics.ts'

export const METRIC_GROUPS: readonly { title: string; metrics: readonly Metric[] }[] = [
  { title: 'Gauges', metrics: [...GAUGES, ...FLEET_GAUGES] },
  { title: 'Gauges of each connected peer', metrics: PEER_GAUGES },
  { title: 'Gauges of each daemon that is missing', metrics: MEMBER_GAUGES },
  { title: 'Counters', metrics: COUNTERS },
  { title: 'Leaves and named maps', metrics: MAP_METRICS },
  { title: 'Redis clients', metrics: REDIS_METRICS },
  { title: 'TLS', metrics: CERTIFICATE_METRICS },
  { title: 'The HTTP port', metrics: HTTP_METRICS },
]

export const METRICS = METRIC_GROUPS.flatMap(({ metrics }) => metrics)
