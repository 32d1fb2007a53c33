/** Values and names as they are stored. */
import { useState } from 'preact/hooks'
import { isCollection } from '../../api/data-types.ts'
import { collectionSummary } from '../../text/data-types.ts'
import { formatCount } from '../../text/quantities.ts'
import { decodeBase64 } from '../server.ts'
import type { Sibling } from './sibling.ts'

/** Longer values make the page slow, so their rest is shown on request. */
export const SHOWN = { characters: 100_000, bytes: 256 }

/** Marks the white space at both ends, which could not be seen otherwise. */
export function Exact({ text }: { text: string }) {
  const start = text.length - text.trimStart().length
  const end = Math.max(start, text.trimEnd().length)
  return (
    <>
      {start > 0 && <span class="blank">{text.slice(0, start)}</span>}
      {text.slice(start, end)}
      {end < text.length && <span class="blank">{text.slice(end)}</span>}
    </>
  )
}

/** Text as it is, other bytes as hexadecimal digits. */
export function Value({ kind, size = 0, value = '', valueBase64 }: Partial<Omit<Sibling, 'time'>>) {
  const [isWhole, setWhole] = useState(false)
  if (isCollection(kind)) return <>{collectionSummary(kind, size)}</>
  const bytes = valueBase64 === undefined ? undefined : decodeBase64(valueBase64)
  const { length } = bytes ?? value
  const shown = isWhole ? length : bytes ? SHOWN.bytes : SHOWN.characters
  const count = formatCount(length, bytes ? 'byte' : 'character')
  const hex = Array.from(bytes?.subarray(0, shown) ?? [], (one) =>
    one.toString(16).padStart(2, '0'),
  )
  return (
    <>
      {shown < length && (
        <button type="button" class="rest" onClick={() => setWhole(true)}>
          Show all {count}
        </button>
      )}
      <Exact text={bytes ? `${count} of binary data:\n${hex.join(' ')}` : value.slice(0, shown)} />
      {shown < length && '…'}
    </>
  )
}
