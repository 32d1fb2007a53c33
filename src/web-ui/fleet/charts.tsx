/** The last hour as lines. */
import uPlot from 'uplot'
import { useEffect, useRef, useState } from 'preact/hooks'
import { formatNumber } from '../../text/quantities.ts'
import type { LastHour, HourSample } from '../../api/daemon.ts'
import type { Refused } from '../server.ts'
import { moment } from '../time.tsx'

interface Line {
  label: string
  /** A property of the style sheet. */
  colour: string
  dash?: number[]
  read: (sample: HourSample, seconds: number) => number
}

interface Chart {
  title: string
  lines: Line[]
}

const CHARTS: Chart[] = [
  {
    title: 'Replication lag, in changes',
    lines: [
      { label: 'elsewhere', colour: '--line-1', read: ({ lackedElsewhere }) => lackedElsewhere },
      { label: 'here', colour: '--line-2', dash: [5, 4], read: ({ lackedHere }) => lackedHere },
    ],
  },
  {
    title: 'Changes per second',
    lines: [{ label: 'all daemons', colour: '--line-1', read: ({ changes }, s) => changes / s }],
  },
  {
    title: 'Values repaired by anti-entropy per second',
    lines: [{ label: 'repaired', colour: '--line-1', read: ({ repaired }, s) => repaired / s }],
  },
]

const HEIGHT = 120
/** The shortest span of a chart, so that the first minutes of a daemon do not look like an hour. */
const SHOWN_S_MIN = 600

export function Charts({
  hour,
  failure,
}: {
  hour: LastHour | undefined
  failure: Refused | undefined
}) {
  return (
    <section class="panel">
      <h3>Last hour</h3>
      {hour === undefined ? (
        <p class="empty">{failure?.message ?? 'Loading…'}</p>
      ) : (
        <div class="charts">
          {CHARTS.map((chart) => (
            <Plot key={chart.title} chart={chart} hour={hour} />
          ))}
        </div>
      )}
    </section>
  )
}

function Plot({ chart, hour }: { chart: Chart; hour: LastHour }) {
  /** The sample under the pointer. */
  const [pointed, setPointed] = useState<number | null>()
  const box = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot>(undefined)
  const isDark = useDark()
  const data = dataOf(chart, hour)
  useEffect(() => {
    const element = box.current!
    const made = new uPlot(optionsOf(chart, element, setPointed), data, element)
    plot.current = made
    const sized = new ResizeObserver(() =>
      made.setSize({ width: element.clientWidth, height: HEIGHT }),
    )
    sized.observe(element)
    return () => {
      sized.disconnect()
      made.destroy()
    }
  }, [isDark])
  const last = hour.samples.at(-1)?.at
  useEffect(() => plot.current?.setData(data), [last])
  const index = pointed ?? hour.samples.length - 1
  const at = pointed === undefined || pointed === null ? undefined : hour.samples[pointed]?.at
  return (
    <figure>
      <figcaption>
        {chart.title}
        {at !== undefined && <time>{moment(at, at)}</time>}
      </figcaption>
      <div ref={box} aria-hidden="true" />
      <ul class="legend">
        {chart.lines.map(({ label, colour, dash }, i) => (
          <li key={label}>
            <svg viewBox="0 0 22 8" aria-hidden="true">
              <path
                d="M0 4h22"
                style={{ stroke: `var(${colour})`, strokeDasharray: dash?.join(' ') ?? 'none' }}
              />
            </svg>
            {label} <strong>{shown(data[i + 1]?.[index])}</strong>
          </li>
        ))}
      </ul>
    </figure>
  )
}

function dataOf({ lines }: Chart, { samples, intervalMs }: LastHour): uPlot.AlignedData {
  const seconds = intervalMs / 1_000
  return [
    samples.map(({ at }) => at / 1_000),
    ...lines.map(({ read }) => samples.map((sample) => read(sample, seconds))),
  ]
}

function shown(value: number | null | undefined): string {
  if (value === undefined || value === null) return '–'
  return value > 0 && value < 10 && !Number.isInteger(value)
    ? value.toFixed(1)
    : formatNumber(Math.round(value))
}

const SHORT = new Intl.NumberFormat('en-US', { notation: 'compact' })

function optionsOf(
  { lines }: Chart,
  element: HTMLElement,
  point: (index: number | null | undefined) => void,
): uPlot.Options {
  const style = getComputedStyle(element)
  const colour = (name: string): string => style.getPropertyValue(name)
  const axis = {
    stroke: colour('--muted'),
    font: `11px ${style.fontFamily}`,
    grid: { stroke: colour('--line'), width: 1 },
    ticks: { show: false },
  }
  return {
    width: element.clientWidth,
    height: HEIGHT,
    legend: { show: false },
    hooks: { setCursor: [({ cursor }) => point(cursor.idx)] },
    cursor: { sync: { key: 'hour' }, drag: { x: false, y: false }, points: { size: 6 } },
    scales: {
      x: { range: (_self, min, max) => [Math.min(min, max - SHOWN_S_MIN), max] },
      y: { range: (_self, _min, max) => [0, Math.max(1, max * 1.1)] },
    },
    axes: [
      { ...axis, size: 26, space: 60, values: '{HH}:{mm}' },
      {
        ...axis,
        size: 42,
        space: 32,
        values: (_self, values) => values.map((v) => SHORT.format(v)),
      },
    ],
    series: [
      {},
      ...lines.map(({ colour: name, dash }) => ({
        stroke: colour(name),
        width: 1.5,
        points: { show: false },
        ...(dash === undefined ? {} : { dash }),
      })),
    ],
  }
}

/** Charts are drawn with the colours of the moment. */
function useDark(): boolean {
  const [query] = useState(() => matchMedia('(prefers-color-scheme: dark)'))
  const [isDark, setDark] = useState(query.matches)
  useEffect(() => {
    const changed = (): void => setDark(query.matches)
    query.addEventListener('change', changed)
    return () => query.removeEventListener('change', changed)
  }, [query])
  return isDark
}
