/**
 * Keys and values on the command line. They are bytes; they are typed and shown as text unless --hex or --base64 is given.
 *
 * What is shown stays on one line and cannot control the terminal (`text/escapes.ts`). A key can be typed as it is shown.
 */
import { isUtf8 } from 'node:buffer'
import { Option } from 'commander'
import type { Command } from 'commander'

import { HearsayError } from '../errors.ts'
import { escapeBytes, isPrintable, quoteBytes, unquote } from '../text/escapes.ts'

/** How keys and values are encoded on the command line and in the output. */
export type Encoding = 'text' | 'hex' | 'base64'

export interface EncodingOptions {
  hex?: boolean
  base64?: boolean
}

export function withEncodingOptions(command: Command): Command {
  return command
    .addOption(new Option('--hex', 'keys and values are hexadecimal').conflicts('base64'))
    .addOption(new Option('--base64', 'keys and values are base64'))
}

export function encodingOf(options: EncodingOptions): Encoding {
  if (options.hex === true) return 'hex'
  return options.base64 === true ? 'base64' : 'text'
}

/** A key as it was typed, or as `formatKey` prints it. `what` is the name of the argument. Throws BAD_ARGUMENT. */
export function parseKey(text: string, form: Encoding, what: string): Uint8Array {
  return (form === 'text' ? unquote(text) : undefined) ?? parseBytes(text, form, what)
}

/** A value as it was typed. `what` is the name of the argument. Throws BAD_ARGUMENT. */
export function parseBytes(text: string, form: Encoding, what: string): Uint8Array {
  const bytes = Buffer.from(text, form === 'text' ? 'utf8' : form)
  const problem = findEncodingProblem(text, form, bytes)
  if (problem === undefined) return bytes
  throw new HearsayError('BAD_ARGUMENT', `${what} ${problem}`)
}

function findEncodingProblem(text: string, form: Encoding, bytes: Buffer): string | undefined {
  if (form === 'text') {
    // Node replaces bytes of an argument that are not UTF-8 before this program sees it, so they are lost already.
    const lost = text.includes('\uFFFD')
    return lost ? 'is not valid UTF-8 text; give it with --hex or --base64' : undefined
  }
  if (form === 'hex') {
    const good = text.length % 2 === 0 && /^[0-9a-f]*$/i.test(text)
    return good ? undefined : `is not hexadecimal, two digits a byte: ${shorten(text)}`
  }
  const good = /^[A-Za-z0-9+/]*={0,2}$/.test(text) && isBase64Of(text, bytes)
  return good ? undefined : `is not base64: ${shorten(text)}`
}

function shorten(text: string): string {
  return text.length > 80 ? `${text.slice(0, 80)}…` : text
}

function isBase64Of(text: string, bytes: Buffer): boolean {
  return bytes.toString('base64').replace(/=+$/, '') === text.replace(/=+$/, '')
}

/** A key on one line. Different keys give different texts. */
export function formatKey(key: Uint8Array, form: Encoding): string {
  const bytes = bufferOf(key)
  return form === 'text' ? quoteBytes(bytes) : bytes.toString(form)
}

/** For the help of every command that prints values with `formatValue`. */
export const PIPED_VALUES = `In a pipe, a line feed in a value is printed as \\n, and a backslash as it is.
--json has the exact value.`

/**
 * A value on one line. People see the exact value. Programs that read text have always been given a line feed as \\n, without quotes, and
 * rely on it; those that need the exact value use --json.
 */
export function formatValue(value: Uint8Array, form: Encoding): string {
  const bytes = bufferOf(value)
  if (form !== 'text') return bytes.toString(form)
  return process.stdout.isTTY ? quoteBytes(bytes) : escapeBytes(bytes)
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** Text from elsewhere, on one line and harmless to a terminal. */
export function sanitizeForTerminal(text: string): string {
  return escapeBytes(Buffer.from(text, 'utf8'))
}

/** Whether `bytes` can be written to a terminal unchanged, as text of any number of lines. */
export function isPlainText(bytes: Uint8Array): boolean {
  return (
    isUtf8(bytes) &&
    isPrintable(
      bufferOf(bytes)
        .toString('utf8')
        .replace(/[\n\t]/g, ''),
    )
  )
}
