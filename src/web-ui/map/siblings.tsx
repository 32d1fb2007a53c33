/** Concurrent values side by side. One click keeps one of them, and can be undone. */
import { useState } from 'preact/hooks'
import { Failure, useAction } from '../action.tsx'
import { ValueEditor } from './value-editor.tsx'
import { formatSiblingValue } from './sibling.ts'
import type { Sibling, Values } from './sibling.ts'
import { useNow } from '../hooks.ts'
import type { NameOf } from '../names.ts'
import { write } from '../server.ts'
import type { Change } from '../server.ts'
import { Time } from '../time.tsx'

interface Props {
  name: string
  entry: Values
  nameOf: NameOf
  reload: () => void
}

export function Siblings({ name, entry, nameOf, reload }: Props) {
  const now = useNow()
  const [isMerging, setMerging] = useState(false)
  const [undo, setUndo] = useState<Change[]>()
  const { run, failure, isRunning } = useAction()
  const { siblings, token } = entry
  const act = (changes: Change[], back: Change[] | undefined): void => {
    void run(async () => {
      await write(...changes)
      setUndo(back)
      reload()
    })
  }
  const keep = (kept: Sibling): void => {
    // A write with the old token replaces nothing that came after it, so the others then stand beside the kept one again.
    const others = siblings.filter((one) => one !== kept)
    act(
      [putOf(name, kept, token)],
      others.map((one) => putOf(name, one, token)),
    )
  }
  if (siblings.length === 1) {
    return (
      <>
        <Failure error={failure} />
        {undo !== undefined && (
          <p class="done" role="status">
            Resolved.{' '}
            <button type="button" disabled={isRunning} onClick={() => act(undo, undefined)}>
              Undo
            </button>
          </p>
        )}
      </>
    )
  }
  const isText = siblings.every(({ kind }) => kind === 'register')
  if (isMerging) {
    const close = (isWritten: boolean): void => {
      setMerging(false)
      if (isWritten) reload()
    }
    const text = siblings.map(({ value = '' }) => value).join('\n')
    const replaced = isText ? token : undefined
    const { expiresAt, fixed } = siblings[0]!
    return <ValueEditor {...{ name, text, expiresAt, fixed, close }} token={replaced} />
  }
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
            <pre tabIndex={0}>{formatSiblingValue(sibling) || ' '}</pre>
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
      <button type="button" class="writes" onClick={() => setMerging(true)}>
        Write another
      </button>
      <Failure error={failure} />
    </div>
  )
}

function putOf(key: string, sibling: Sibling, token: string): Change {
  const { value, valueBase64, expiresAt, fixed } = sibling
  const content = valueBase64 === undefined ? { value: value ?? '' } : { valueBase64 }
  const expiry = expiresAt === undefined ? {} : { expiresAt, ...(fixed && { fixed }) }
  return { op: 'put', key, token, ...content, ...expiry }
}
