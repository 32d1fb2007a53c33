/** The form for a new key of any type. */
import { useState } from 'preact/hooks'
import {
  COLLECTION_KINDS,
  COLLECTIONS,
  columnsOf,
  isCollection,
  labelOf,
} from '../../api/data-types.ts'
import type { Column } from '../../api/data-types.ts'
import { capitalise } from '../../text/data-types.ts'
import { Failure, useAction } from '../action.tsx'
import { useFocus } from '../hooks.ts'
import { databaseOf, prefixOfDatabase } from './databases.ts'
import { addition } from './parts.tsx'
import { percentEncodeText, exists, formatKey, write } from '../server.ts'
import type { Change } from '../server.ts'

const KINDS = ['string', 'counter', ...COLLECTION_KINDS] as const
type Kind = (typeof KINDS)[number]

interface Props {
  prefix: string
  close: () => void
  made: (key: string) => void
}

export function NewKey({ prefix, close, made }: Props) {
  const [name, setName] = useState(formatKey(prefix))
  const [kind, setKind] = useState<Kind>('string')
  const [typed, setTyped] = useState<Partial<Record<Column, string>>>({})
  const begin = useFocus<HTMLInputElement>()
  const { run, failure, isRunning } = useAction()
  const key = prefixOfDatabase(databaseOf(prefix)) + percentEncodeText(name)
  const submit = (event: Event): void => {
    event.preventDefault()
    void run(async () => {
      if (await exists(key)) throw new Error('this key exists already; open it to change it')
      await write(operationOf(kind, key, typed))
      made(key)
    })
  }
  return (
    <section class="panel entry">
      <header>
        <h3>New key</h3>
        <button type="button" class="plain" onClick={close}>
          Close
        </button>
      </header>
      <form class="stack" onSubmit={submit}>
        <label>
          Key
          <input
            class="mono"
            value={name}
            required
            ref={begin}
            spellcheck={false}
            onInput={({ currentTarget }) => setName(currentTarget.value)}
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
                onChange={() => setKind(one)}
              />
              {capitalise(labelOf(one))}
            </label>
          ))}
        </fieldset>
        {(isCollection(kind) ? columnsOf(COLLECTIONS[kind]) : (['value'] as const)).map(
          (column) => {
            const input = {
              class: 'mono',
              value: typed[column] ?? '',
              onInput: ({ currentTarget }: { currentTarget: { value: string } }) =>
                setTyped({ ...typed, [column]: currentTarget.value }),
            }
            return (
              <label key={column}>
                {kind === 'string'
                  ? 'Value'
                  : kind === 'counter'
                    ? 'Initial value'
                    : `First ${column}`}
                {kind === 'string' ? (
                  <textarea {...input} rows={6} />
                ) : (
                  <input
                    {...input}
                    required={column !== 'value'}
                    {...(kind === 'counter' ? { pattern: '-?[0-9]{1,18}', placeholder: '0' } : {})}
                  />
                )}
              </label>
            )
          },
        )}
        <Failure error={failure} />
        <div class="actions">
          <button class="main" disabled={isRunning}>
            Write
          </button>
        </div>
      </form>
    </section>
  )
}

function operationOf(kind: Kind, key: string, typed: Partial<Record<Column, string>>): Change {
  if (isCollection(kind)) return addition(COLLECTIONS[kind], key, typed)
  const { value = '' } = typed
  return kind === 'counter' ? { op: 'incr', key, by: value || '0' } : { op: 'put', key, value }
}
