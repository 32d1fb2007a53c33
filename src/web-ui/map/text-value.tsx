/** A string: shown as it is, and changed in place. */
import { useMemo, useState } from 'preact/hooks'
import { formatNumber } from '../../text/quantities.ts'
import { ValueEditor } from './value-editor.tsx'
import { prettyPrintJson } from './json.ts'
import { formatSiblingValue } from './sibling.ts'
import type { Sibling } from './sibling.ts'

/** Longer texts make the page slow. */
const CHARACTERS_MAX = 100_000

interface Props {
  name: string
  sibling: Sibling
  token: string
  reload: () => void
}

export function TextValue({ name, sibling, token, reload }: Props) {
  const [isEdited, setEdited] = useState(false)
  const { value, expiresAt, fixed } = sibling
  const [isRaw, setRaw] = useState(false)
  const formatted = useMemo(
    () =>
      value === undefined || value.length > CHARACTERS_MAX ? undefined : prettyPrintJson(value),
    [value],
  )
  if (isEdited) {
    const close = (isWritten: boolean): void => {
      setEdited(false)
      if (isWritten) reload()
    }
    return <ValueEditor {...{ name, token, expiresAt, fixed, close }} text={value ?? ''} />
  }
  const shown = formatSiblingValue(sibling)
  const isLong = shown.length > CHARACTERS_MAX
  const raw = isLong ? `${shown.slice(0, CHARACTERS_MAX)}…` : shown || ' '
  return (
    <div class="text">
      <pre tabIndex={0}>{isRaw ? raw : (formatted ?? raw)}</pre>
      {isLong && (
        <p class="hint">
          These are the first {formatNumber(CHARACTERS_MAX)} of {formatNumber(shown.length)}{' '}
          characters.
        </p>
      )}
      {value !== undefined && !isLong && (
        <div class="actions">
          <button type="button" class="writes" onClick={() => setEdited(true)}>
            Edit
          </button>
          {formatted !== undefined && formatted !== value && (
            <button type="button" onClick={() => setRaw(!isRaw)}>
              {isRaw ? 'Format JSON' : 'Show as stored'}
            </button>
          )}
        </div>
      )}
    </div>
  )
}
