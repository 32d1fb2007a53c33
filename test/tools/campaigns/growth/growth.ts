/**
 * Whether what daemons use grows: samples over time, and straight lines through them. A quantity grows if even the lower end of
 * the 95 % confidence interval of its slope is above what is allowed.
 */
import { readdirSync } from 'node:fs'
import { residentMiB } from '../../bench/machine.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'
import { plot } from './plot.ts'
import type { Panel, Series } from './plot.ts'
import { fit } from './slope.ts'
import type { Sample } from './slope.ts'

const MiB = 2 ** 20

interface Quantity {
  title: string
  unit: string
  of(daemon: TestDaemon): Promise<number> | number
  /** Growth per hour that is about zero, given the mean. */
  allowed: (mean: number) => number
}

const QUANTITIES: readonly Quantity[] = [
  {
    title: 'resident memory',
    unit: 'MiB',
    of: ({ pid }) => residentMiB(pid),
    allowed: (mean) => 0.02 * mean,
  },
  {
    title: 'heap in use',
    unit: 'MiB',
    of: async ({ client }) => (await client.status()).memory.heapUsedBytes / MiB,
    allowed: (mean) => 0.02 * mean,
  },
  {
    // A context has one interval for each run that ever wrote, by design. What must not grow are intervals beyond that.
    title: 'gaps of the context',
    unit: 'intervals',
    of: async ({ client }) => (await client.status()).context.gaps,
    allowed: () => 1,
  },
  {
    title: 'file descriptors',
    unit: 'open',
    of: ({ pid }) => readdirSync(`/proc/${pid}/fd`).length,
    allowed: () => 1,
  },
]

export class Growth {
  readonly #daemons: readonly TestDaemon[]
  readonly #judged: number
  readonly #samples = QUANTITIES.map((quantity) => ({ quantity, ofDaemons: [] as Sample[][] }))

  /** The first `judged` daemons must not grow; the others are shown beside them. */
  constructor(daemons: readonly TestDaemon[], judged: number) {
    this.#daemons = daemons
    this.#judged = judged
    for (const { ofDaemons } of this.#samples) ofDaemons.push(...daemons.map(() => []))
  }

  /** `at`: seconds. */
  async sample(at: number): Promise<void> {
    for (const daemon of this.#daemons) {
      daemon.signal('SIGUSR2')
      // An answer takes it several turns of its event loop; the signal is handled in the first.
      await daemon.client.id()
    }
    for (const { quantity, ofDaemons } of this.#samples) {
      for (const [i, daemon] of this.#daemons.entries()) {
        ofDaemons[i]!.push({ at, value: await quantity.of(daemon) })
      }
    }
  }

  /** A line for each quantity and daemon. `from`: when warming up was over, seconds. */
  judge(from: number): { lines: string[]; grows: boolean } {
    const lines: string[] = []
    let grows = false
    for (const { title, unit, allowed, series } of this.#series(from)) {
      for (const [i, { name, line }] of series.entries()) {
        const { slope, uncertainty, mean } = line
        const isJudged = i < this.#judged
        const isGrowth = isJudged && slope - uncertainty > allowed(mean)
        grows ||= isGrowth
        const remark = isGrowth ? ', which is growth' : isJudged ? '' : ', with compiled code'
        lines.push(
          `${title} of ${name}: mean ${mean.toFixed(1)} ${unit}, slope ${slope.toFixed(2)} ± ${uncertainty.toFixed(2)} an hour${remark}`,
        )
      }
    }
    return { lines, grows }
  }

  svg(title: string, from: number): string {
    const panels = this.#series(from).map((one): Panel => ({
      title: `${one.title}, ${one.unit}`,
      series: one.series,
    }))
    return plot(title, panels, from)
  }

  #series(from: number): (Quantity & { series: Series[] })[] {
    return this.#samples.map(({ quantity, ofDaemons }) => ({
      ...quantity,
      series: ofDaemons.map((samples, i) => ({
        name: this.#daemons[i]!.name,
        samples,
        line: fit(samples.filter(({ at }) => at >= from)),
      })),
    }))
  }
}
