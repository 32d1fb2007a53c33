/** The form for a new key of any type. */
import {
  COLLECTION_KINDS,
  COLLECTIONS,
  columnsOf,
  isCollection,
  labelOf,
} from '../../api/data-types.ts'
import { capitalise } from '../../text/data-types.ts'
import { Failure } from '../action.tsx'
import { useFocus } from '../hooks.ts'
import { databaseOf, prefixOfDatabase } from './databases.ts'
import { hasText, NEW_KEY, ttlOf, useEditing } from './draft.ts'
import type { Draft, Drafts } from './draft.ts'
import { TtlInput, withTtl } from './expiry.tsx'
import { addition } from './parts.tsx'
import { fetchKey } from './sibling.ts'
import { percentEncodeText, formatKey, write } from '../server.ts'
import type { Change } from '../server.ts'

const KINDS = ['string', 'counter', ...COLLECTION_KINDS] as const
type Kind = (typeof KINDS)[number]

interface Props {
  prefix: string
  drafts: Drafts
  close: () => void
  made: (key: string) => void
}

export function NewKey({ prefix, drafts, close, made }: Props) {
  const editing = useEditing(drafts, NEW_KEY)
  const { draft, change, input, run, failure, isRunning } = editing
  const { key: name = formatKey(prefix), kind = 'string' } = draft
  const begin = useFocus<HTMLInputElement>()
  const key = prefixOfDatabase(databaseOf(prefix)) + percentEncodeText(name)
  const submit = (event: Event): void =>
    run(async () => {
      if (await fetchKey(key)) throw new Error('this key exists already; open it to change it')
      await write(...withTtl(operationOf(kind, key, draft), ttlOf(draft)))
      change(undefined)
      made(key)
    }, event)
  return (
    <section class="panel entry">
      <header>
        <h3>New key</h3>
        {hasText(draft) && (
          <button type="button" onClick={() => change(undefined)}>
            Discard draft
          </button>
        )}
        <button type="button" class="plain" onClick={close}>
          Close
        </button>
      </header>
      <form class="stack" onSubmit={submit}>
        <label>
          Key
          <input
            class="mono"
            {...input('key')}
            value={name}
            required
            ref={begin}
            spellcheck={false}
          />
        </label>
        <fieldset class="kinds">
          <legend>Type</legend>
          {KINDS.map((one) => (
            <label key={one}>
              <input
                type="radio"
                name="kind"
                checked={kind === one}
                onChange={() => change({ kind: one })}
              />
              {capitalise(labelOf(one))}
            </label>
          ))}
        </fieldset>
        {(isCollection(kind) ? columnsOf(COLLECTIONS[kind]) : (['value'] as const)).map(
          (column) => (
            <label key={column}>
              {kind === 'string'
                ? 'Value'
                : kind === 'counter'
                  ? 'Initial value'
                  : `First ${column}`}
              {kind === 'string' ? (
                <textarea class="mono" {...input(column)} rows={6} />
              ) : (
                <input
                  class="mono"
                  {...input(column)}
                  required={column !== 'value' || kind === 'list'}
                  {...(kind === 'counter' ? { pattern: '-?[0-9]{1,18}', placeholder: '0' } : {})}
                />
              )}
            </label>
          ),
        )}
        <Failure error={failure} />
        <div class="actions">
          <button class="main" disabled={isRunning}>
            Write
          </button>
          <TtlInput editing={editing} />
        </div>
      </form>
    </section>
  )
}

function operationOf(kind: Kind, key: string, typed: Draft): Change {
  if (isCollection(kind)) return addition(COLLECTIONS[kind], key, typed)
  const { value = '' } = typed
  return kind === 'counter' ? { op: 'incr', key, by: value || '0' } : { op: 'put', key, value }
}
