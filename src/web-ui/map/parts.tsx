/** The parts of a collection, with a search, and a form to add one. */
import { useEffect, useState } from 'preact/hooks'
import { columnsOf } from '../../api/data-types.ts'
import type { CollectionType, Column } from '../../api/data-types.ts'
import { capitalise } from '../../text/data-types.ts'
import { formatNumber } from '../../text/quantities.ts'
import { Failure, useAction } from '../action.tsx'
import { formatSiblingValue } from './sibling.ts'
import type { Sibling, Values } from './sibling.ts'
import { useFocus } from '../hooks.ts'
import type { NameOf } from '../names.ts'
import { streamJsonLines, write } from '../server.ts'
import type { Change } from '../server.ts'

const STEP = 500
const EDITOR_ROWS_MAX = 12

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
  const [search, setSearch] = useState('')
  const [isReverse, setReverse] = useState(false)
  const [{ parts, hasMore }, setFound] = useState({ parts: [] as Part[], hasMore: false })
  const [typed, setTyped] = useState<Partial<Record<Column, string>>>({})
  const columns = columnsOf(type)
  const { run, failure, isRunning } = useAction()
  const size = entry.siblings[0]?.size ?? 0
  useEffect(() => {
    const ended = new AbortController()
    const read = async (): Promise<void> => {
      const stop = search === '' ? `&stop=${limit}` : ''
      const range = type.order === undefined ? '' : `&reverse=${isReverse}${stop}`
      const wanted = search.toLowerCase()
      const found: Part[] = []
      for await (const one of streamJsonLines<Part>(
        `/key?key=${name}&parts=${type.parts}${range}`,
        ended.signal,
      )) {
        if (textsOf(one).some((text) => text.toLowerCase().includes(wanted))) found.push(one)
        if (found.length > limit) break
      }
      setFound({ parts: found.slice(0, limit), hasMore: found.length > limit })
    }
    // A key that has just expired has no parts.
    read().catch(() => undefined)
    return () => ended.abort()
  }, [name, type, limit, search, isReverse, entry])
  const act = (change: Change, done?: () => void): void => {
    void run(async () => {
      await write(change)
      done?.()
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
      <div class="filter">
        <input
          type="search"
          aria-label={`Search ${type.part}s`}
          placeholder={`Search ${type.part}s…`}
          value={search}
          spellcheck={false}
          onInput={({ currentTarget }) => setSearch(currentTarget.value)}
        />
        {type.order !== undefined && (
          <select
            aria-label="Order"
            value={String(isReverse)}
            onChange={({ currentTarget }) => setReverse(currentTarget.value === 'true')}
          >
            <option value="false">
              {type.order === 'score' ? 'Lowest first' : 'From the head'}
            </option>
            <option value="true">
              {type.order === 'score' ? 'Highest first' : 'From the tail'}
            </option>
          </select>
        )}
      </div>
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column} scope="col">
                {capitalise(column)}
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
      {search !== '' && parts.length === 0 && (
        <p class="hint">No {type.part} contains this text.</p>
      )}
      {hasMore && (
        <p class="hint">
          {formatNumber(parts.length)} of {formatNumber(size)} are shown.{' '}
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

/** What a search looks at. */
function textsOf({ field, member, value, siblings = [] }: Part): string[] {
  return [field, member, value, ...siblings.map((one) => one.value)].map((text) => text ?? '')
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
  act: (change: Change, done?: () => void) => void
}

function FieldValue({ name, part: { field, siblings = [] }, nameOf, act }: FieldProps) {
  /** The value with which the edit began. */
  const [seen, setSeen] = useState<string>()
  const [shown] = siblings
  if (field !== undefined && seen !== undefined) {
    const close = (): void => setSeen(undefined)
    // What somebody else has written meanwhile stays, as a sibling.
    const isChanged = siblings.length > 1 || shown?.value !== seen
    const save = (value: string): void =>
      act({ op: 'hset', key: name, field, value, ...(isChanged && { beside: true }) }, close)
    return <FieldEditor field={field} first={seen} save={save} close={close} />
  }
  if (shown === undefined) return null
  if (siblings.length === 1) {
    // A text area would turn a carriage return into a line feed.
    const isText = shown.kind === 'register' && shown.value?.includes('\r') === false
    return (
      <div class="field">
        <span>{formatSiblingValue(shown)}</span>
        {field !== undefined && isText && (
          <button
            type="button"
            class="plain writes"
            aria-label={`Edit ${field}`}
            onClick={() => setSeen(shown.value)}
          >
            Edit
          </button>
        )}
      </div>
    )
  }
  return (
    <ul class="choices">
      {siblings.map((sibling, i) => (
        <li key={i}>
          {formatSiblingValue(sibling)} <small>by {nameOf({ peer: sibling.writer })}</small>{' '}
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

interface EditorProps {
  field: string
  first: string
  save: (value: string) => void
  close: () => void
}

function FieldEditor({ field, first, save, close }: EditorProps) {
  const [text, setText] = useState(first)
  const begin = useFocus<HTMLTextAreaElement>()
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key === 'Escape') close()
    if (event.key !== 'Enter' || event.shiftKey || event.isComposing) return
    event.preventDefault()
    save(text)
  }
  return (
    <div class="text">
      <textarea
        aria-label={`Value of ${field}`}
        rows={Math.min(EDITOR_ROWS_MAX, text.split('\n').length)}
        value={text}
        ref={begin}
        onInput={({ currentTarget }) => setText(currentTarget.value)}
        onKeyDown={onKeyDown}
      />
      <div class="actions">
        <button type="button" class="main" onClick={() => save(text)}>
          Save
        </button>
        <button type="button" onClick={close}>
          Cancel
        </button>
      </div>
    </div>
  )
}
