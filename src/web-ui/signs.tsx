/** Status icons that differ in their shape, so that nobody needs to see their colour. */
import type { Level } from './fleet/member-state.ts'

const SHAPES: Record<Level, string> = {
  good: 'M4.5 8.3 7 10.8l4.5-5.3',
  busy: 'M8 4.5V8l2.5 2',
  bad: 'M8 4.2v4.6M8 11.3v.4',
  quiet: 'M5 8h6',
}
const NAMES: Record<Level, string> = {
  good: 'fine',
  busy: 'in progress',
  bad: 'needs attention',
  quiet: 'idle',
}

export function Sign({ level, large = false }: { level: Level; large?: boolean }) {
  const edge =
    level === 'bad' ? (
      <path d="M8 1 15.2 14.3H.8Z" class="edge" />
    ) : (
      <circle cx="8" cy="8" r="7" class="edge" />
    )
  return (
    <svg
      viewBox="0 0 16 16"
      class={`sign ${level} ${large ? 'large' : ''}`}
      role="img"
      aria-label={NAMES[level]}
    >
      {edge}
      <path d={SHAPES[level]} class="mark" />
    </svg>
  )
}
