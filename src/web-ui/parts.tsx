/** The fields of a hash, or the members of a set. */
import { useEffect, useState } from 'preact/hooks'
import { number } from '../text/quantities.ts'
import { Failure, useAction } from './action.tsx'
import { shownValue } from './sibling.ts'
import type { Sibling, Values } from './sibling.ts'
import type { NameOf } from './names.ts'
import { lines, write } from './server.ts'
import type { Change } from './server.ts'

const STEP = 500

interface Part {
  field?: string
  fieldBase64?: string
  member?: string
  memberBase64?: string
  siblings?: Sibling[]
}

interface Props {
  name: string
  of: 'fields' | 'members'
  entry: Values
  nameOf: NameOf
  again: () => void
}

export function Parts({ name, of, entry, nameOf, again }: Props) {
  const [limit, setLimit] = useState(STEP)
  const [parts, setParts] = useState<Part[]>([])
  const [part, setPart] = useState('')
  const [value, setValue] = useState('')
  const { run, failure, isRunning } = useAction()
  const size = entry.siblings[0]?.size ?? 0
  useEffect(() => {
    const ended = new AbortController()
    const read = async (): Promise<void> => {
      const found: Part[] = []
      for await (const one of lines<Part>(`/key?key=${name}&parts=${of}`, ended.signal)) {
        found.push(one)
        if (found.length >= limit) break
      }
      setParts(found)
    }
    // A key that has just ended has no parts.
    read().catch(() => undefined)
    return () => ended.abort()
  }, [name, of, limit, entry])
  const act = (change: Change): void => {
    void run(async () => {
      await write(change)
      again()
    })
  }
  const add = (event: Event): void => {
    event.preventDefault()
    if (of === 'members') act({ op: 'sadd', key: name, member: part })
    else act({ op: 'hset', key: name, field: part, value })
    setPart('')
    setValue('')
  }
  return (
    <div class="parts">
      <table>
        <thead>
          <tr>
            <th scope="col">{of === 'fields' ? 'Field' : 'Member'}</th>
            {of === 'fields' && <th scope="col">Value</th>}
            <th scope="col">
              <span class="hidden">Remove</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {parts.map((one) => {
            const bytes = one.field ?? one.member
            const label = bytes ?? `base64 ${one.fieldBase64 ?? one.memberBase64}`
            return (
              <tr key={label}>
                <th scope="row" class="mono">
                  {label}
                </th>
                {of === 'fields' && (
                  <td class="mono">
                    <FieldValue name={name} part={one} nameOf={nameOf} act={act} />
                  </td>
                )}
                <td>
                  <button
                    type="button"
                    class="plain writes"
                    aria-label={`Remove ${label}`}
                    title="Remove"
                    disabled={isRunning}
                    onClick={() => act(removal(name, one))}
                  >
                    ×
                  </button>
                </td>
              </tr>
            )
          })}
        </tbody>
      </table>
      {size > parts.length && parts.length > 0 && (
        <p class="hint">
          {number(parts.length)} of {number(size)} are shown.{' '}
          <button type="button" onClick={() => setLimit(limit + STEP)}>
            Show more
          </button>
        </p>
      )}
      <Failure error={failure} />
      <form class="actions writes" onSubmit={add}>
        <input
          class="mono"
          aria-label={of === 'fields' ? 'Field' : 'New member'}
          placeholder={of === 'fields' ? 'field' : 'new member'}
          value={part}
          required
          onInput={({ currentTarget }) => setPart(currentTarget.value)}
        />
        {of === 'fields' && (
          <input
            class="mono"
            aria-label="Value of the field"
            placeholder="value"
            value={value}
            onInput={({ currentTarget }) => setValue(currentTarget.value)}
          />
        )}
        <button disabled={isRunning}>{of === 'fields' ? 'Write' : 'Add'}</button>
      </form>
    </div>
  )
}

/** The exact bytes, in the form in which they came. */
function removal(key: string, { field, fieldBase64, member, memberBase64 }: Part): Change {
  if (field !== undefined) return { op: 'hdel', key, field }
  if (fieldBase64 !== undefined) return { op: 'hdel', key, fieldBase64 }
  if (member !== undefined) return { op: 'srem', key, member }
  return { op: 'srem', key, memberBase64: memberBase64 ?? '' }
}

interface FieldProps {
  name: string
  part: Part
  nameOf: NameOf
  act: (change: Change) => void
}

function FieldValue({ name, part: { field, siblings = [] }, nameOf, act }: FieldProps) {
  if (siblings.length < 2) return <>{siblings[0] === undefined ? '' : shownValue(siblings[0])}</>
  return (
    <ul class="choices">
      {siblings.map((sibling, i) => (
        <li key={i}>
          {shownValue(sibling)} <small>by {nameOf({ peer: sibling.writer })}</small>{' '}
          {field !== undefined && sibling.value !== undefined && (
            <button
              type="button"
              class="writes"
              onClick={() => act({ op: 'hset', key: name, field, value: sibling.value! })}
            >
              Keep this one
            </button>
          )}
        </li>
      ))}
    </ul>
  )
}
