/** A string, as it is or as formatted JSON. */
import { useMemo, useState } from 'preact/hooks'
import { prettyPrintJson } from './json.ts'
import type { OpenKey } from './sibling.ts'
import { SHOWN, Value } from './value.tsx'

export function TextValue({ entry: { siblings, token }, editing }: OpenKey) {
  const { value } = siblings[0]!
  const [isRaw, setRaw] = useState(false)
  const formatted = useMemo(
    () =>
      value === undefined || value.length > SHOWN.characters ? undefined : prettyPrintJson(value),
    [value],
  )
  return (
    <div class="text">
      <pre tabIndex={0}>{(!isRaw && formatted) || <Value {...siblings[0]} />}</pre>
      {value !== undefined && (
        <div class="actions">
          <button
            type="button"
            class="writes"
            disabled={editing.draft.edit !== undefined}
            onClick={() => editing.change({ edit: { first: value, token } })}
          >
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
