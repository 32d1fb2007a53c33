/** A dash in the place of a value, which stands for standard input. */
import { fstatSync } from 'node:fs'

import { VALUE_BYTES_MAX } from '../api/limits.ts'
import { HearsayError } from '../errors.ts'
import { parseBytes } from '../terminal/bytes.ts'
import type { Encoding } from '../terminal/bytes.ts'
import { printToStderr } from '../terminal/output.ts'
import { readAtMost } from '../util/read-at-most.ts'

/** Twice the size of the largest value, because it may be hexadecimal. The daemon refuses a value that is too large. */
const INPUT_BYTES_MAX = 2 * VALUE_BYTES_MAX + 2

/** All of standard input, as one value. */
export async function readValue(form: Encoding): Promise<Uint8Array> {
  if (process.stdin.isTTY) printToStderr('type the value, and end it with Ctrl-D')
  const input = await readAtMost(process.stdin, INPUT_BYTES_MAX)
  if (input === undefined) {
    const message = `standard input has more bytes than a value may have (${VALUE_BYTES_MAX} bytes)`
    throw new HearsayError('VALUE_TOO_LARGE', message)
  }
  if (form === 'text') return input
  // Digits in a file usually end with a line feed.
  return parseBytes(input.toString('latin1').trim(), form, 'standard input')
}

/**
 * The value of the dash among `args`, if `--stdin` is given. Without the flag a dash stands for itself,
 * unless there is input that it could mean.
 */
export async function readStdinArgument(
  args: readonly string[],
  form: Encoding,
  hasFlag: boolean,
): Promise<Uint8Array | undefined> {
  const dashes = args.filter((text) => text === '-').length
  if (hasFlag && dashes === 1) return readValue(form)
  if (hasFlag) {
    const message = `--stdin needs exactly one "-" after the key, in the place of the value, but there are ${dashes}`
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  if (dashes > 0 && isInputPiped()) {
    const message = '"-" is ambiguous: add --stdin to read standard input, or </dev/null for a dash'
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  return undefined
}

/** A terminal and /dev/null are character devices. */
function isInputPiped(): boolean {
  return !fstatSync(0).isCharacterDevice()
}
