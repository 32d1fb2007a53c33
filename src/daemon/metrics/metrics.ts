/** Prometheus metrics: all numbers of the `status`, read at each request. `metric-list.ts` and `counter-list.ts` name them. */
import { Counter, Gauge, Registry, collectDefaultMetrics } from 'prom-client'
import type { Metric } from 'prom-client'
import type { Leaf, Status } from '../../api/daemon.ts'
import { FLEET_GAUGES, MEMBER_GAUGES } from './member-metrics.ts'
import { COUNTERS, documentedCounterPaths } from './counter-list.ts'
import type { CounterSource } from './counter-list.ts'
import { CERTIFICATE_METRIC } from './certificate-metric.ts'
import { HTTP_METRICS } from './http-metrics.ts'
import { MAP_METRICS } from './map-metrics.ts'
import { GAUGES, PEER_GAUGES } from './metric-list.ts'
import { REDIS_METRICS } from './redis-metrics.ts'
import type { Sample } from './redis-metrics.ts'

/** snake_case of a counter's name: `sessions.equal` becomes `sessions_equal`. */
function snakeCase(name: string): string {
  return name
    .replaceAll(/([a-z0-9])([A-Z])/g, '$1_$2')
    .replaceAll(/[^a-zA-Z0-9]+/g, '_')
    .toLowerCase()
}

/** Updates one metric from a status. */
type Setter = (status: Status, leaves: readonly Leaf[]) => void

export class Metrics {
  readonly #registry = new Registry()
  readonly #setters: Setter[]
  readonly #described = documentedCounterPaths()
  /** The counters of the status that `counter-list.ts` does not describe. */
  readonly #undescribed = new Map<string, Counter>()
  #rendering: Promise<unknown> = Promise.resolve()

  constructor() {
    collectDefaultMetrics({ register: this.#registry })
    this.#setters = [
      this.#registerBuildInfo(),
      ...this.#registerGauges(),
      ...this.#registerCounters(),
      ...MAP_METRICS.map((metric) =>
        this.#registerCustomMetric({ ...metric, type: 'gauge' }, metric.read),
      ),
      ...REDIS_METRICS.map((metric) =>
        this.#registerCustomMetric(metric, ({ redis }) =>
          redis === undefined ? [] : metric.read(redis),
        ),
      ),
      this.#registerCustomMetric(CERTIFICATE_METRIC, CERTIFICATE_METRIC.read),
      ...HTTP_METRICS.map((metric) =>
        this.#registerCustomMetric(metric, ({ http }) => {
          const value = http && metric.read(http)
          return value === undefined ? [] : [{ labels: {}, value }]
        }),
      ),
    ]
  }

  /** One at a time: the statuses of different maps share the registry, which reads asynchronously. */
  render(status: Status, leaves: readonly Leaf[] = []): Promise<string> {
    const text = this.#rendering.then(() => this.#render(status, leaves))
    this.#rendering = text.catch(() => undefined)
    return text
  }

  #render(status: Status, leaves: readonly Leaf[]): Promise<string> {
    for (const set of this.#setters) set(status, leaves)
    this.#updateCountersWithoutDescription(status)
    return this.#registry.metrics()
  }

  #createGauge(name: string, help: string, labelNames: string[] = []): Gauge {
    return new Gauge({ name, help, labelNames, registers: [this.#registry] })
  }

  #createCounter(name: string, help: string, labelNames: string[] = []): Counter {
    return new Counter({ name, help, labelNames, registers: [this.#registry] })
  }

  #registerBuildInfo(): Setter {
    const info = this.#createGauge('hearsay_build_info', 'Always 1; the label has the version.', [
      'version',
    ])
    return ({ version }) => info.set({ version }, 1)
  }

  #registerGauges(): Setter[] {
    const ofDaemon = [...GAUGES, ...FLEET_GAUGES].map(({ name, help, read }): Setter => {
      const gauge = this.#createGauge(name, help)
      return (status) => gauge.set(read(status) ?? 0)
    })
    const ofPeers = PEER_GAUGES.map(({ name, help, read }): Setter => {
      const gauge = this.#createGauge(name, help, ['peer'])
      return ({ peers }) => {
        gauge.reset()
        for (const peer of peers) {
          const value = read(peer)
          if (value !== undefined) gauge.set({ peer: peer.peer }, value)
        }
      }
    })
    const ofMembers = MEMBER_GAUGES.map(({ name, help, read }): Setter => {
      const gauge = this.#createGauge(name, help, ['peer', 'name'])
      return ({ members }) => {
        gauge.reset()
        for (const member of members?.named ?? []) {
          const { peer = '', name: called = '' } = member
          const value = read(member, Date.now())
          if (value !== undefined) gauge.set({ peer, name: called }, value)
        }
      }
    })
    return [...ofDaemon, ...ofPeers, ...ofMembers]
  }

  #registerCounters(): Setter[] {
    return COUNTERS.map(({ name, help, from }): Setter => {
      if (typeof from === 'string') {
        const counter = this.#createCounter(name, help)
        return (status) => {
          counter.reset()
          counter.inc(readCounter(status, from))
        }
      }
      const { label, values } = from
      const counter = this.#createCounter(name, help, [label])
      return (status) => {
        counter.reset()
        for (const [value, source] of Object.entries(values)) {
          counter.inc({ [label]: value }, readCounter(status, source))
        }
      }
    })
  }

  /** The histogram of prom-client takes only single observations. Its registry takes whatever has `get`. */
  #registerCustomMetric(
    { name, help, type }: { name: string; help: string; type: string },
    read: (status: Status, leaves: readonly Leaf[]) => Sample[],
  ): Setter {
    let values: Sample[] = []
    const metric = { name, type, get: () => ({ name, help, type, values }) }
    this.#registry.registerMetric(metric as unknown as Metric)
    return (status, leaves) => (values = read(status, leaves))
  }

  #updateCountersWithoutDescription(status: Status): void {
    for (const counter of this.#undescribed.values()) counter.reset()
    const counts = listCounterSources(status).filter((source) => !this.#described.has(source))
    for (const source of counts) {
      if (source === 'counters.watchers') continue
      let counter = this.#undescribed.get(source)
      if (counter === undefined) {
        const name = source.replace(/^counters\./, '')
        counter = this.#createCounter(`hearsay_${snakeCase(name)}_total`, `${name} since start.`)
        this.#undescribed.set(source, counter)
      }
      counter.inc(readCounter(status, source))
    }
  }
}

function readCounter(status: Status, source: CounterSource): number {
  const [group, ...name] = source.split('.')
  const counts = { ...(group === 'counters' ? status.counters : status.transport) }
  return (counts as Record<string, number>)[name.join('.')] ?? 0
}

export function listCounterSources(
  status: Pick<Status, 'counters' | 'transport'>,
): CounterSource[] {
  return [
    ...Object.keys(status.counters).map((name): CounterSource => `counters.${name}`),
    ...Object.keys(status.transport).map((name): CounterSource => `transport.${name}`),
  ]
}
