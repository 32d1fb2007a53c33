/** `hearsay help metrics`: made from the list that the daemon serves. */
import { FLEET_GAUGES, MEMBER_GAUGES } from '../../daemon/metrics/member-metrics.ts'
import { COUNTERS } from '../../daemon/metrics/counter-list.ts'
import { CERTIFICATE_METRIC } from '../../daemon/metrics/certificate-metric.ts'
import { HTTP_METRICS } from '../../daemon/metrics/http-metrics.ts'
import { MAP_METRICS } from '../../daemon/metrics/map-metrics.ts'
import { GAUGES, PEER_GAUGES } from '../../daemon/metrics/metric-list.ts'
import { REDIS_METRICS } from '../../daemon/metrics/redis-metrics.ts'
import { formatDefinitions } from './layout.ts'

function formatLabelledMetric({
  name,
  label,
  help,
}: {
  name: string
  label?: string
  help: string
}) {
  return [label === undefined ? name : `${name}{${label}="..."}`, help] as const
}

export function metricsTopic(): string {
  const counters = COUNTERS.map(
    ({ name, help, from }) =>
      [
        typeof from === 'string'
          ? name
          : `${name}{${from.label}="${Object.keys(from.values).join('|')}"}`,
        help,
      ] as const,
  )
  return `
METRICS

"hearsay metrics" prints them, GET /v1/metrics on the control socket serves them
("hearsay help monitoring" says how to scrape a socket). Counters begin at
0 when the daemon starts. hearsay_build_info{version} is always 1; nodejs_* and
process_* are those of every Node program; "hearsay metrics" leaves process_*
out, because node_exporter has the same names. config/alerts.yaml has alerts.

GAUGES

${formatDefinitions([...GAUGES, ...FLEET_GAUGES].map(({ name, help }) => [name, help]))}

GAUGES OF EACH CONNECTED PEER

${formatDefinitions(PEER_GAUGES.map(({ name, help }) => [`${name}{peer="12D3KooW..."}`, help]))}

GAUGES OF EACH DAEMON THAT IS MISSING

${formatDefinitions(MEMBER_GAUGES.map(({ name, help }) => [`${name}{peer="12D3KooW...",name="..."}`, help]))}

COUNTERS

${formatDefinitions(counters)}

LEAVES AND NAMED MAPS

${formatDefinitions(MAP_METRICS.map(formatLabelledMetric))}

THE HTTP PORT

${formatDefinitions(HTTP_METRICS.map(({ name, help }) => [name, help]))}

TLS

${formatDefinitions([formatLabelledMetric(CERTIFICATE_METRIC)])}

REDIS CLIENTS

${formatDefinitions(REDIS_METRICS.map(formatLabelledMetric))}
`
}
