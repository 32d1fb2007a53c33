/** The form for a new value of a string. */
import { useState } from 'preact/hooks'
import { Failure, useAction } from '../action.tsx'
import { useFocus } from '../hooks.ts'
import { write } from '../server.ts'

const ROWS_MAX = 24

interface Props {
  name: string
  /** What the user begins with. */
  text: string
  /** The current token of the key. Absent if the key has values of several types: then all of them are replaced. */
  token: string | undefined
  expiresAt: number | undefined
  fixed: true | undefined
  /** `isWritten`: false after a cancel. */
  close: (isWritten: boolean) => void
}

/** A text area turns every line end into a line feed. So those of a text that has only these are put back. */
const ONLY_CRLF = /^(?:[^\r\n]|\r\n)*$/

export function ValueEditor({ name, text: first, token, expiresAt, fixed, close }: Props) {
  const [text, setText] = useState<string>()
  /** The token of the values that the user saw: what others write meanwhile is not replaced. */
  const [seen] = useState(token)
  const begin = useFocus<HTMLTextAreaElement>()
  const { run, failure, isRunning } = useAction()
  const hasCrlf = first.includes('\r') && ONLY_CRLF.test(first)
  const save = (event: Event): void => {
    event.preventDefault()
    void run(async () => {
      const expiry = expiresAt === undefined ? {} : { expiresAt, ...(fixed && { fixed }) }
      const replaced = seen === undefined ? {} : { token: seen }
      const value = text === undefined ? first : hasCrlf ? text.replaceAll('\n', '\r\n') : text
      await write({ op: 'put', key: name, value, ...replaced, ...expiry })
      close(true)
    })
  }
  return (
    <form class="text" onSubmit={save}>
      <textarea
        class="mono"
        aria-label="Value"
        rows={Math.min(ROWS_MAX, Math.max(4, first.split('\n').length + 1))}
        value={text ?? first}
        ref={begin}
        onInput={({ currentTarget }) => setText(currentTarget.value)}
      />
      {!hasCrlf && first.includes('\r') && (
        <p class="hint">The line endings are mixed. If you change the text, all become LF.</p>
      )}
      {seen !== token && (
        <p class="hint">
          Somebody else has changed this key meanwhile. If you write now, both values stay, and you
          can choose.
        </p>
      )}
      <Failure error={failure} />
      <div class="actions">
        <button class="main" disabled={isRunning}>
          Write
        </button>
        <button type="button" onClick={() => close(false)}>
          Cancel
        </button>
      </div>
    </form>
  )
}
