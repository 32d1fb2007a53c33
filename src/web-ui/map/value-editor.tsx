/** The editor of a string, or of a field of a hash. It stays, whatever happens to the key. */
import { COLLECTIONS } from '../../api/data-types.ts'
import { useFocus } from '../hooks.ts'
import { write } from '../server.ts'
import type { Change } from '../server.ts'
import { ttlOf } from './draft.ts'
import type { Edit, Editing } from './draft.ts'
import { TtlInput, withTtl } from './expiry.tsx'
import { expiryOf, streamParts } from './sibling.ts'
import type { Values } from './sibling.ts'

const ROWS_MAX = 24
/** A text area turns every line end into a line feed. So those of a text that has only these are put back. */
const ONLY_CRLF = /^(?:[^\r\n]|\r\n)*$/

interface Props {
  name: string
  /** Absent if the key is. */
  entry: Values | undefined
  /** False if the key could not be read. */
  isKnown: boolean
  edit: Edit
  editing: Editing
}

export function ValueEditor({ name, entry, isKnown, edit, editing }: Props) {
  const { first, token, field, replacesAll } = edit
  const { draft, change, input, run, isRunning } = editing
  const begin = useFocus<HTMLTextAreaElement>()
  const hasCrlf = first.includes('\r') && ONLY_CRLF.test(first)
  const close = (): void => change({ edit: undefined, text: undefined, ttl: undefined })
  const save = (event: Event): void =>
    run(async () => {
      const { text } = draft
      const value = text === undefined ? first : hasCrlf ? text.replaceAll('\n', '\r\n') : text
      const beside = entry !== undefined && (await hasFieldChanged(name, edit))
      const changed: Change =
        field === undefined
          ? {
              op: 'put',
              key: name,
              value,
              ...(!replacesAll && { token }),
              ...expiryOf(entry?.siblings[0]),
            }
          : { op: 'hset', key: name, field, value, ...(beside && { beside }) }
      await write(...withTtl(changed, ttlOf(draft)))
      close()
    }, event)
  const onKeyDown = (event: KeyboardEvent): void => {
    if (
      isKnown &&
      field !== undefined &&
      event.key === 'Enter' &&
      !event.shiftKey &&
      !event.isComposing
    )
      save(event)
  }
  return (
    <form class="stack" onSubmit={save}>
      <label>
        {field === undefined ? 'Value' : `Value of ${field}`}
        <textarea
          class="mono"
          rows={Math.min(ROWS_MAX, Math.max(4, first.split('\n').length + 1))}
          {...input('text')}
          value={draft.text ?? first}
          ref={begin}
          onKeyDown={onKeyDown}
        />
      </label>
      {!hasCrlf && first.includes('\r') && (
        <p class="hint">The line endings are mixed. If you change the text, all become LF.</p>
      )}
      {isKnown && entry?.token !== token && (
        <p class="notice" role="status">
          {entry === undefined
            ? 'This key was deleted, or has expired. Saving creates it again, without its old TTL.'
            : `This key has changed meanwhile. Saving replaces ${replacesAll ? 'all its values' : 'only what you began with; other values stay beside yours'}.`}
        </p>
      )}
      <div class="actions">
        <button class="main" disabled={isRunning || !isKnown}>
          Save
        </button>
        <button type="button" onClick={close}>
          Cancel
        </button>
        <TtlInput editing={editing} />
      </div>
    </form>
  )
}

/** A field has no token, so its values are read again. */
async function hasFieldChanged(name: string, { field, first }: Edit): Promise<boolean> {
  if (field === undefined) return false
  for await (const { field: found, siblings = [] } of streamParts(name, COLLECTIONS.hash))
    if (found === field) return siblings.length > 1 || siblings[0]?.value !== first
  return false
}
