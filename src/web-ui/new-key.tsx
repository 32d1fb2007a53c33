/** The form for a new key of any kind. */
import { useState } from 'preact/hooks'
import { Failure, useAction } from './action.tsx'
import { useFocus } from './hooks.ts'
import { encodeText, exists, textOf, write } from './server.ts'
import type { Change } from './server.ts'

const KINDS = {
  string: { label: 'String', first: 'Value' },
  counter: { label: 'Counter', first: 'Initial value' },
  hash: { label: 'Hash', first: 'Value of the first field' },
  set: { label: 'Set', first: 'First member' },
}
type Kind = keyof typeof KINDS

interface Props {
  prefix: string
  close: () => void
  made: (key: string) => void
}

export function NewKey({ prefix, close, made }: Props) {
  const [name, setName] = useState(textOf(prefix))
  const [kind, setKind] = useState<Kind>('string')
  const [field, setField] = useState('')
  const [value, setValue] = useState('')
  const begin = useFocus<HTMLInputElement>()
  const { run, failure, isRunning } = useAction()
  const key = encodeText(name)
  const submit = (event: Event): void => {
    event.preventDefault()
    void run(async () => {
      if (await exists(key)) throw new Error('this key exists already; open it to change it')
      await write(operationOf(kind, key, field, value))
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
          {Object.entries(KINDS).map(([one, { label }]) => (
            <label key={one}>
              <input
                type="radio"
                name="kind"
                checked={kind === one}
                onChange={() => setKind(one as Kind)}
              />
              {label}
            </label>
          ))}
        </fieldset>
        {kind === 'hash' && (
          <label>
            First field
            <input
              class="mono"
              value={field}
              required
              onInput={({ currentTarget }) => setField(currentTarget.value)}
            />
          </label>
        )}
        <label>
          {KINDS[kind].first}
          {kind === 'string' ? (
            <textarea
              class="mono"
              rows={6}
              value={value}
              onInput={({ currentTarget }) => setValue(currentTarget.value)}
            />
          ) : (
            <input
              class="mono"
              value={value}
              {...(kind === 'counter' ? { pattern: '-?[0-9]{1,18}', placeholder: '0' } : {})}
              onInput={({ currentTarget }) => setValue(currentTarget.value)}
            />
          )}
        </label>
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

function operationOf(kind: Kind, key: string, field: string, value: string): Change {
  switch (kind) {
    case 'counter':
      return { op: 'incr', key, by: value === '' ? '0' : value }
    case 'hash':
      return { op: 'hset', key, field, value }
    case 'set':
      return { op: 'sadd', key, member: value }
    case 'string':
    default:
      return { op: 'put', key, value }
  }
}
