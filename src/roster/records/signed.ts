/**
 * Signed JSON, with the Ed25519 keys of libp2p. A text travels exactly as it was signed, so nothing needs a canonical
 * encoding, and fields of later releases pass through.
 */
import { hash } from 'node:crypto'
import { publicKeyFromRaw } from '@libp2p/crypto/keys'
import type { PrivateKey, PublicKey } from '@libp2p/interface'
import * as z from 'zod'
import { protocolViolationError } from '../../errors.ts'
import { BODY_LENGTH_MAX } from './limits.ts'

/** The purpose is part of the signed bytes, so that a signature for one purpose is never valid for another. */
export type Purpose = 'record' | 'receipt' | 'endorsement' | 'certificate'

export const Signed = z.object({
  /** The body is ASCII, so that one text has exactly one sequence of bytes. */
  body: z
    .string()
    .max(BODY_LENGTH_MAX)
    .regex(/^[ -~]*$/),
  /** The 64 bytes of an Ed25519 signature, in base64url. */
  signature: z.string().regex(/^[\w-]{86}$/),
})
export type Signed = z.infer<typeof Signed>

export const Hash = z.string().regex(/^[\w-]{43}$/)

/** An Ed25519 public key. */
export const KeyText = z.string().regex(/^[0-9a-f]{64}$/)
export const keyToText = ({ raw }: PublicKey): string => Buffer.from(raw).toString('hex')
export const keyFromText = (text: string): PublicKey => publicKeyFromRaw(Buffer.from(text, 'hex'))

export function hashOf(text: string | Uint8Array): string {
  return hash('sha256', text, 'base64url')
}

export function sizeOf({ body, signature }: Signed): number {
  return body.length + signature.length
}

const bytesToSign = (purpose: Purpose, body: string): Uint8Array =>
  Buffer.from(`hearsay/roster/1 ${purpose}\0${body}`)

export function toAsciiJson(content: object): string {
  return JSON.stringify(content).replaceAll(
    /[^ -~]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

export async function sign(key: PrivateKey, purpose: Purpose, content: object): Promise<Signed> {
  const body = toAsciiJson(content)
  const signature = Buffer.from(await key.sign(bytesToSign(purpose, body))).toString('base64url')
  return { body, signature }
}

/** Throws PROTOCOL_VIOLATION. */
export async function verify(key: PublicKey, purpose: Purpose, signed: Signed): Promise<void> {
  const signature = Buffer.from(signed.signature, 'base64url')
  if (await key.verify(bytesToSign(purpose, signed.body), signature)) return
  throw protocolViolationError(`a ${purpose} with a wrong signature`)
}

/** Throws PROTOCOL_VIOLATION. The error quotes nothing of the text, which may hold secrets. */
export function parseJson<T>(schema: z.ZodType<T>, text: string | Uint8Array, what: string): T {
  try {
    return schema.parse(JSON.parse(typeof text === 'string' ? text : Buffer.from(text).toString()))
  } catch {
    throw protocolViolationError(`a malformed ${what}`)
  }
}

/** The label of a key, which is its public name: 16 hexadecimal digits of its hash. */
export function keyFingerprint(key: PublicKey): string {
  return hash('sha256', key.raw).slice(0, 16)
}

export const labelOf = (key: string): string => keyFingerprint(keyFromText(key))
