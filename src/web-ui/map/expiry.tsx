/** The TTL of a key, and the form that changes it. */
import { formatTimeSpan } from '../../text/quantities.ts'
import { write } from '../server.ts'
import type { Change } from '../server.ts'
import { moment } from '../time.tsx'
import { ttlOf } from './draft.ts'
import type { Editing } from './draft.ts'
import type { OpenKey } from './sibling.ts'

export function Expiry({ name, entry, editing, now }: OpenKey & { now: number }) {
  const { draft, change, run, isRunning } = editing
  const { expiresAt: at, fixed } = entry.siblings[0]!
  const set = (event: Event): void =>
    run(async () => {
      await write({ op: 'expire', key: name, ttlMs: ttlOf(draft)! })
      change({ ttl: undefined })
    }, event)
  const when =
    at === undefined
      ? 'never'
      : `in ${formatTimeSpan(Math.max(0, at - now))}, at ${moment(at, now)}`
  // The editor has an input of its own.
  if (fixed === true || draft.edit !== undefined)
    return <span>{fixed ? `${when}, fixed` : when}</span>
  return (
    <form class="expiry" onSubmit={set}>
      <span>{when}</span>
      <TtlInput editing={editing} />
      <button class="writes" disabled={isRunning || !draft.ttl?.trim()}>
        Set TTL
      </button>
      {at !== undefined && (
        <button
          type="button"
          class="writes"
          disabled={isRunning}
          onClick={() => run(() => write({ op: 'persist', key: name }))}
        >
          Remove TTL
        </button>
      )}
    </form>
  )
}

export function TtlInput({ editing }: { editing: Editing }) {
  return (
    <input
      class="ttl writes"
      aria-label="TTL"
      placeholder="TTL: 30s, 2h, 7d"
      {...editing.input('ttl')}
    />
  )
}

/** One batch that makes a change, and gives its key this TTL. */
export function withTtl(change: Change, ttlMs: number | undefined): Change[] {
  if (ttlMs === undefined) return [change]
  const { expiresAt: _replaced, ...put } = change
  return change.op === 'put'
    ? [{ ...put, ttlMs }]
    : [change, { op: 'expire', key: change.key, ttlMs }]
}
