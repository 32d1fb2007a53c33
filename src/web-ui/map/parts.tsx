/** The parts of a collection, with a search, and a form to add one. */
import { useEffect, useMemo, useState } from 'preact/hooks'
import { columnsOf } from '../../api/data-types.ts'
import type { CollectionType, Column } from '../../api/data-types.ts'
import { capitalise } from '../../text/data-types.ts'
import { formatNumber } from '../../text/quantities.ts'
import { isJson } from '../../util/is-json.ts'
import type { Draft, Editing } from './draft.ts'
import { prettyPrintJson } from './json.ts'
import { streamParts } from './sibling.ts'
import type { OpenKey, Part } from './sibling.ts'
import { write } from '../server.ts'
import type { Change } from '../server.ts'
import { SHOWN, Value } from './value.tsx'

const STEP = 500

export function Parts({ type, ...key }: OpenKey & { type: CollectionType }) {
  const { name, entry, editing } = key
  const [limit, setLimit] = useState(STEP)
  const [search, setSearch] = useState('')
  const [isReverse, setReverse] = useState(false)
  const [{ parts, hasMore, removals }, setFound] = useState({
    parts: [] as Part[],
    hasMore: false,
    removals: [] as Change[],
  })
  const columns = columnsOf(type)
  const size = entry.siblings[0]?.size ?? 0
  useEffect(() => {
    const ended = new AbortController()
    const read = async (): Promise<void> => {
      const stop = search === '' ? `&stop=${limit}` : ''
      const range = type.order === undefined ? '' : `&reverse=${isReverse}${stop}`
      const wanted = search.toLowerCase()
      const found: Part[] = []
      for await (const one of streamParts(name, type, range, ended.signal)) {
        if (textsOf(one).some((text) => text.toLowerCase().includes(wanted))) found.push(one)
        if (found.length > limit) break
      }
      const isCut = found.splice(limit).length > 0
      setFound({ parts: found, hasMore: isCut, removals: removalsOf(type, name, found, isReverse) })
    }
    // A key that has just expired has no parts.
    read().catch(() => undefined)
    return () => ended.abort()
  }, [name, type, limit, search, isReverse, entry])
  const json = useMemo(
    () => (parts.length === size ? formatRecord(parts) : undefined),
    [parts, size],
  )
  return (
    <div class="parts">
      {json !== undefined && (
        <details open>
          <summary>As JSON</summary>
          <pre tabIndex={0}>{json}</pre>
        </details>
      )}
      <div class="filter">
        <input
          type="search"
          aria-label={`Search ${type.part}s`}
          placeholder="Search…"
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
            const label = String(one[first!] ?? one[`${first!}Base64`])
            return (
              <tr key={type.name === undefined ? at : label}>
                <th scope="row" class="mono">
                  <Cell part={one} column={first!} />
                </th>
                {second !== undefined && (
                  <td class="mono">
                    {type.hasSiblings ? (
                      <FieldValue {...key} part={one} />
                    ) : (
                      <Cell part={one} column={second} />
                    )}
                  </td>
                )}
                <td>
                  <button
                    type="button"
                    class="plain writes"
                    aria-label={`Remove ${label}`}
                    title="Remove"
                    disabled={editing.isRunning}
                    onClick={() => editing.run(() => write(removals[at]!))}
                  >
                    ×
                  </button>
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
    </div>
  )
}

export function NewPart({
  name,
  type,
  editing,
}: {
  name: string
  type: CollectionType
  editing: Editing
}) {
  const { draft, change, input, run, isRunning } = editing
  const columns = columnsOf(type)
  const add = (event: Event): void =>
    run(async () => {
      await write(addition(type, name, draft))
      change(Object.fromEntries(columns.map((column) => [column, undefined])))
    }, event)
  return (
    <form class="actions writes" onSubmit={add}>
      {columns.map((column, at) => (
        <input
          key={column}
          class="mono"
          aria-label={`New ${column}`}
          placeholder={column}
          required={at === 0 || column !== 'value'}
          {...input(column, { kind: type.kind })}
        />
      ))}
      <button disabled={isRunning}>{type.hasSiblings ? 'Write' : 'Add'}</button>
    </form>
  )
}

/** What a search looks at. */
function textsOf({ field, member, value, siblings = [] }: Part): string[] {
  return [field, member, value, ...siblings.map((one) => one.value)].map((text) => text ?? '')
}

function Cell({ part, column }: { part: Part; column: Column }) {
  const valueBase64 = part[`${column}Base64`]
  return (
    <Value {...(valueBase64 === undefined ? { value: String(part[column]) } : { valueBase64 })} />
  )
}

/** Undefined unless the parts are those of a record: fields that all hold JSON. */
function formatRecord(parts: Part[]): string | undefined {
  const pairs: string[] = []
  for (const { field, siblings } of parts) {
    const value = siblings?.[0]?.value ?? ''
    if (field === undefined || !isJson(value)) return undefined
    pairs.push(`${JSON.stringify(field)}:${value}`)
  }
  const json = `{${pairs.join()}}`
  return json.length > SHOWN.characters ? undefined : prettyPrintJson(json)
}

/** The write that adds what was typed. */
export function addition(type: CollectionType, key: string, typed: Draft): Change {
  const all = columnsOf(type).map((column) => [column, typed[column] ?? ''])
  return { op: type.add, key, ...Object.fromEntries(all) } as Change
}

/**
 * For each part, the write that removes it, with the exact bytes in the form in which they came. A list removes by value,
 * and skips the equal elements that are shown above.
 */
function removalsOf(type: CollectionType, key: string, parts: Part[], isReverse: boolean) {
  const { remove, name = 'value' } = type
  const above = new Map<string, number>()
  return parts.map((part): Change => {
    const form = part[name] === undefined ? (`${name}Base64` as const) : name
    const removal = { key, [form]: part[form] }
    if (remove !== undefined) return { op: remove, ...removal }
    const content = `${form} ${part[form]}`
    const skip = above.get(content) ?? 0
    above.set(content, skip + 1)
    return { op: 'lrem', ...removal, count: isReverse ? -1 : 1, ...(skip > 0 && { skip }) }
  })
}

function FieldValue({ name, entry, nameOf, editing, part }: OpenKey & { part: Part }) {
  const { field, siblings = [] } = part
  const [shown] = siblings
  if (shown === undefined) return null
  if (siblings.length === 1) {
    const first = shown.kind === 'register' ? shown.value : undefined
    return (
      <div class="field">
        <span>
          <Value {...shown} />
        </span>
        {field !== undefined && first !== undefined && (
          <button
            type="button"
            class="plain writes"
            aria-label={`Edit ${field}`}
            disabled={editing.draft.text !== undefined}
            onClick={() => editing.change({ edit: { first, field, token: entry.token } })}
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
          <Value {...sibling} /> <small>by {nameOf({ peer: sibling.writer })}</small>{' '}
          {field !== undefined && sibling.value !== undefined && (
            <button
              type="button"
              class="writes"
              onClick={() =>
                editing.run(() => write({ op: 'hset', key: name, field, value: sibling.value! }))
              }
            >
              Keep this one
            </button>
          )}
        </li>
      ))}
    </ul>
  )
}
