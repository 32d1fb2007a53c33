/** Concurrent values side by side. One click keeps one of them, and can be undone. */
import { useState } from 'preact/hooks'
import { expiryOf, fetchKey } from './sibling.ts'
import type { OpenKey, Sibling } from './sibling.ts'
import { useNow } from '../hooks.ts'
import { write } from '../server.ts'
import type { Change } from '../server.ts'
import { Time } from '../time.tsx'
import { Value } from './value.tsx'

export function Siblings({ name, entry: { siblings, token }, nameOf, editing }: OpenKey) {
  const now = useNow()
  /** It can be undone while the key has the token of that write. */
  const [resolved, setResolved] = useState<{ token: string; siblings: Sibling[] }>()
  const { draft, change, run, isRunning } = editing
  const keep = (kept: Sibling): void =>
    run(async () => setResolved({ token: await write(putOf(name, kept, token)), siblings }))
  const undo = async (before: Sibling[]): Promise<void> => {
    if ((await fetchKey(name))?.token !== token) throw new Error('the key has changed meanwhile')
    // Writes with one token stand beside each other, and reads show the last.
    await write(...before.toReversed().map((one) => putOf(name, one, token)))
  }
  if (siblings.length === 1) {
    if (resolved?.token !== token) return null
    return (
      <p class="done" role="status">
        Resolved.{' '}
        <button
          type="button"
          disabled={isRunning}
          onClick={() => run(() => undo(resolved.siblings))}
        >
          Undo
        </button>
      </p>
    )
  }
  const isText = siblings.every(({ kind }) => kind === 'register')
  const first = siblings.map(({ value = '' }) => value).join('\n')
  return (
    <div class="siblings">
      <p>
        <strong>{siblings.length} values.</strong> They were written concurrently.{' '}
        <span class="writes">
          {isText
            ? 'Choose the one that stays, or write another.'
            : 'They are of different types. A new value replaces all of them.'}
        </span>
      </p>
      <ul>
        {siblings.map((sibling, i) => (
          <li key={`${sibling.writer} ${sibling.time.ms} ${i}`}>
            <p class="who">
              <strong>{nameOf({ peer: sibling.writer })}</strong>{' '}
              <Time at={sibling.time.ms} now={now} />
              {i === 0 && <span class="tag">shown by reads</span>}
            </p>
            <pre tabIndex={0}>
              <Value {...sibling} />
            </pre>
            {isText && (
              <button
                type="button"
                class="writes"
                disabled={isRunning}
                onClick={() => keep(sibling)}
              >
                Keep this one
              </button>
            )}
          </li>
        ))}
      </ul>
      <button
        type="button"
        class="writes"
        disabled={draft.edit !== undefined}
        onClick={() => change({ edit: { first, token, replacesAll: !isText } })}
      >
        Write another
      </button>
    </div>
  )
}

function putOf(key: string, sibling: Sibling, token: string): Change {
  const { value, valueBase64 } = sibling
  const content = valueBase64 === undefined ? { value: value ?? '' } : { valueBase64 }
  return { op: 'put', key, token, ...content, ...expiryOf(sibling) }
}
