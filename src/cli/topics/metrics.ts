/** `hearsay help metrics`: made from the list that the daemon serves. */
import { METRIC_GROUPS } from '../../daemon/metrics/groups.ts'
import type { Metric } from '../../daemon/metrics/metric.ts'
import { formatDefinitions } from './layout.ts'

export function formatMetricName({ name, labels = {} }: Metric): string {
  const pairs = Object.entries(labels).map(([label, value]) => `${label}="${value}"`)
  return pairs.length === 0 ? name : `${name}{${pairs.join(',')}}`
}

export function metricsTopic(): string {
  const groups = METRIC_GROUPS.map(
    ({ title, metrics }) =>
      `${title.toUpperCase()}\n\n${formatDefinitions(metrics.map((one) => [formatMetricName(one), one.help]))}`,
  )
  return `
METRICS

"hearsay metrics" prints them, GET /v1/metrics on the control socket serves them
("hearsay help monitoring" says how to scrape a socket). Counters begin at
0 when the daemon starts. hearsay_build_info{version} is always 1; nodejs_* and
process_* are those of every Node program; "hearsay metrics" leaves process_*
out, because node_exporter has the same names. config/alerts.yaml has alerts.

${groups.join('\n\n')}
`
}
