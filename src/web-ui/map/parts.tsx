/** The parts of a collection, with a form to add one. */
import { useEffect, useState } from 'preact/hooks'
import { columnsOf } from '../../api/data-types.ts'
import type { CollectionType, Column } from '../../api/data-types.ts'
import { capitalised } from '../../text/data-types.ts'
import { number } from '../../text/quantities.ts'
import { Failure, useAction } from '../action.tsx'
import { shownValue } from './sibling.ts'
import type { Sibling, Values } from './sibling.ts'
import type { NameOf } from '../names.ts'
import { lines, write } from '../server.ts'
import type { Change } from '../server.ts'

const STEP = 500

/** A line of the daemon. */
type Part = Partial<Record<Exclude<Column, 'score'> | `${Column}Base64`, string>> & {
  score?: number | string
  siblings?: Sibling[]
}

interface Props {
  name: string
  type: CollectionType
  entry: Values
  nameOf: NameOf
  reload: () => void
}

export function Parts({ name, type, entry, nameOf, reload }: Props) {
  const [limit, setLimit] = useState(STEP)
  const [parts, setParts] = useState<Part[]>([])
  const [typed, setTyped] = useState<Partial<Record<Column, string>>>({})
  const columns = columnsOf(type)
  const { run, failure, isRunning } = useAction()
  const size = entry.siblings[0]?.size ?? 0
  useEffect(() => {
    const ended = new AbortController()
    const read = async (): Promise<void> => {
      const found: Part[] = []
      for await (const one of lines<Part>(`/key?key=${name}&parts=${type.parts}`, ended.signal)) {
        found.push(one)
        if (found.length >= limit) break
      }
      setParts(found)
    }
    // A key that has just expired has no parts.
    read().catch(() => undefined)
    return () => ended.abort()
  }, [name, type, limit, entry])
  const act = (change: Change): void => {
    void run(async () => {
      await write(change)
      reload()
    })
  }
  const add = (event: Event): void => {
    event.preventDefault()
    act(addition(type, name, typed))
    setTyped({})
  }
  return (
    <div class="parts">
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column} scope="col">
                {capitalised(column)}
              </th>
            ))}
            <th scope="col">
              <span class="hidden">Remove</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {parts.map((one, at) => {
            const [first, second] = columns
            const label = textIn(one, first!)
            return (
              <tr key={type.name === undefined ? at : label}>
                <th scope="row" class="mono">
                  {label}
                </th>
                {second !== undefined && (
                  <td class="mono">
                    {type.hasSiblings ? (
                      <FieldValue name={name} part={one} nameOf={nameOf} act={act} />
                    ) : (
                      textIn(one, second)
                    )}
                  </td>
                )}
                <td>
                  {type.remove !== undefined && (
                    <button
                      type="button"
                      class="plain writes"
                      aria-label={`Remove ${label}`}
                      title="Remove"
                      disabled={isRunning}
                      onClick={() => act(removal(type, name, one))}
                    >
                      ×
                    </button>
                  )}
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
        {columns.map((column) => (
          <input
            key={column}
            class="mono"
            aria-label={`New ${column}`}
            placeholder={column}
            value={typed[column] ?? ''}
            required={column !== 'value'}
            onInput={({ currentTarget }) => setTyped({ ...typed, [column]: currentTarget.value })}
          />
        ))}
        <button disabled={isRunning}>{type.hasSiblings ? 'Write' : 'Add'}</button>
      </form>
    </div>
  )
}

function textIn(part: Part, column: Column): string {
  return String(part[column] ?? `base64 ${part[`${column}Base64`]}`)
}

/** The write that adds what was typed. */
export function addition(
  type: CollectionType,
  key: string,
  typed: Partial<Record<Column, string>>,
): Change {
  const all = columnsOf(type).map((column) => [column, typed[column] ?? ''])
  return { op: type.add, key, ...Object.fromEntries(all) } as Change
}

/** The write that removes a part. It has the exact bytes, in the form in which they came. */
function removal({ remove, name }: CollectionType, key: string, part: Part): Change {
  const form = part[name!] === undefined ? (`${name!}Base64` as const) : name!
  return { op: remove!, key, [form]: part[form] }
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
