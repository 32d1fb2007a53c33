/** The cursor of a sorted set as people type it: SCORE:MEMBER. */
import type { RangeOptions } from '../../api/daemon.ts'
import { parseScoreText } from '../../api/data-types.ts'
import { HearsayError } from '../../errors.ts'
import { parseKey } from '../../terminal/bytes.ts'
import type { Encoding } from '../../terminal/bytes.ts'

/** An empty text is the first page, so that a loop needs no special case. Throws BAD_ARGUMENT. */
export function parseCursor(
  text: string,
  form: Encoding,
  name: string,
): Pick<RangeOptions, 'cursor'> {
  if (text === '') return {}
  const colon = text.indexOf(':')
  const score = colon === -1 ? undefined : parseScoreText(text.slice(0, colon))
  if (score === undefined) {
    const message = `${name}: expected SCORE:MEMBER of the last line of the previous page, found ${text}`
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  return {
    cursor: { score, member: parseKey(text.slice(colon + 1), form, `the member of ${name}`) },
  }
}
