/** Latency against offered load (three warm nodes): a panel for p50 and one for p99, with a line for each system. */
import { svg, svgText } from '../../harness/svg.ts'
import type { Summary } from './bench-run.ts'
import { shown } from './tables.ts'

const SETTING = '3 nodes'
const FIGURE = /^(p50|p99) at (\d+) writes\/s$/
const WIDTH = 900
const HEIGHT = 400
const TOP = 80
const BOTTOM = 340
const PANEL_WIDTH = 350
const PANELS = { p50: 70, p99: 510 }
const COLORS = ['#0072b2', '#d55e00', '#009e73', '#cc79a7']

interface Point extends Summary {
  percentile: string
  rate: number
}

/** Both axes are logarithmic. A vertical line shows the range of the repetitions. */
export function latencyPlot(title: string, summaries: readonly Summary[]): string {
  const points = summaries.flatMap((one): Point[] => {
    const match = one.workload === 'latency' && one.setting === SETTING && FIGURE.exec(one.figure)
    return match ? [{ ...one, percentile: match[1]!, rate: Number(match[2]) }] : []
  })
  if (points.length === 0) throw new Error('the plot needs the figures of the workload latency')
  const rates = [...new Set(points.map(({ rate }) => rate))]
  const ticks = ticksAround(points.flatMap(({ min, max }) => [min, max]))
  const y = scale(ticks, BOTTOM, TOP)
  const systems = [...Map.groupBy(points, ({ system }) => system)]
  const lines = [
    svgText(PANELS.p50, 22, `Time until the last of ${SETTING} has a put`, 'font-size="15"'),
    svgText(PANELS.p50, 40, title, 'fill="#555"'),
    ...systems.map(([system], i) =>
      svgText(PANELS.p99 + 230, 16 + 16 * i, system, `fill="${COLORS[i]}" font-weight="bold"`),
    ),
  ]
  for (const [percentile, left] of Object.entries(PANELS)) {
    const x = scale(rates, left + 15, left + PANEL_WIDTH - 15)
    const centred = 'text-anchor="middle"'
    lines.push(
      svgText(left, TOP - 12, `${percentile}, ms`, 'font-weight="bold"'),
      svgText(left + PANEL_WIDTH / 2, BOTTOM + 42, 'offered load, writes/s', centred),
      ...rates.map((rate) => svgText(x(rate), BOTTOM + 20, shown(rate), centred)),
      ...ticks.flatMap((ms) => [
        `<path d="M${left} ${y(ms)}h${PANEL_WIDTH}" stroke="#ddd"/>`,
        svgText(left - 8, y(ms) + 4, shown(ms), 'text-anchor="end"'),
      ]),
    )
    for (const [i, [, all]] of systems.entries()) {
      const own = all.filter((point) => point.percentile === percentile)
      const line = own.map(({ rate, median }) => `${x(rate)},${y(median)}`).join(' ')
      lines.push(
        `<polyline points="${line}" fill="none" stroke="${COLORS[i]}" stroke-width="2"/>`,
        ...own.flatMap(({ rate, median, min, max }) => [
          `<circle cx="${x(rate)}" cy="${y(median)}" r="3" fill="${COLORS[i]}"/>`,
          `<path d="M${x(rate)} ${y(min)}V${y(max)}" stroke="${COLORS[i]}"/>`,
        ]),
      )
    }
  }
  return svg(WIDTH, HEIGHT, lines)
}

/** Puts the least of the values at `from` and the greatest at `to`. */
function scale(values: readonly number[], from: number, to: number): (value: number) => number {
  const least = Math.min(...values)
  const span = Math.log(Math.max(...values) / least) || 1
  return (value) => Math.round(from + ((to - from) * Math.log(value / least)) / span)
}

/** 1, 2, 5, 10 and so on, from below the least value to above the greatest. */
function ticksAround(values: readonly number[]): number[] {
  const all = [0.01, 0.1, 1, 10, 100, 1e3, 1e4, 1e5].flatMap((ms) => [ms, 2 * ms, 5 * ms])
  const first = all.findLastIndex((ms) => ms <= Math.min(...values))
  return all.slice(Math.max(first, 0), all.findIndex((ms) => ms >= Math.max(...values)) + 1)
}
