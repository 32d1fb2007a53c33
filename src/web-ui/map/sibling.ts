/** The values of a key, as the daemon sends them. */
import { collectionSummary } from '../../text/data-types.ts'
import { isCollection } from '../../api/data-types.ts'
import type { ValueKind } from '../../api/data-types.ts'
import { formatCount } from '../../text/quantities.ts'
import { decodeBase64 } from '../server.ts'

export interface Sibling {
  kind: ValueKind
  value?: string
  valueBase64?: string
  size?: number
  time: { ms: number }
  writer: string
  expiresAt?: number
  fixed?: true
}

export interface Values {
  token: string
  siblings: Sibling[]
}

const HEX_BYTES = 256

/** For display: text as it is, other bytes as hexadecimal digits. */
export function formatSiblingValue(sibling: Sibling): string {
  const { kind, size = 0, valueBase64, value } = sibling
  if (isCollection(kind)) return collectionSummary(kind, size)
  if (valueBase64 === undefined) return value ?? ''
  const bytes = decodeBase64(valueBase64)
  const hex = Array.from(bytes.subarray(0, HEX_BYTES), (byte) => byte.toString(16).padStart(2, '0'))
  const more = bytes.length > HEX_BYTES ? ' …' : ''
  return `${formatCount(bytes.length, 'byte')} of binary data:\n${hex.join(' ')}${more}`
}
