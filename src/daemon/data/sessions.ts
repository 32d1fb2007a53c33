/** Session tokens: issues them, and waits until this daemon has all that one stands for. */
import type { WaitOptions } from '../../api/daemon.ts'
import type { Member } from '../../api/membership.ts'
import { badSessionToken, splitSessionToken } from '../../api/session-token.ts'
import type { SessionOutcome, SessionPosition } from '../../core/contract/query-results.ts'
import { HearsayError } from '../../errors.ts'
import type { CoreDriver } from '../engine/core-driver.ts'

/** How many members an error message names. */
const NAMED_MAX = 5
/** How many positions of a token are awaited together. Otherwise a long token would displace the waits of other sessions. */
const WAITS_AT_ONCE = 4

export function issueSessionToken({ view }: CoreDriver, isOpen: boolean): string {
  return Buffer.from(view.sessionPosition(isOpen)).toString('base64url')
}

/** Resolves when this replica includes every position of the token. Throws BAD_TOKEN, NOT_HERE_YET. */
export async function awaitSession(
  driver: CoreDriver,
  token: string,
  { timeoutMs }: WaitOptions,
  members: () => Member[],
): Promise<void> {
  const { view } = driver
  const decode = (text: string): SessionPosition => {
    const bytes = Buffer.from(text, 'base64url')
    // Node's decoder skips invalid characters, so only a round trip shows that the text is intact.
    const position = bytes.toString('base64url') === text && view.decodeSessionPosition(bytes)
    if (!position) throw badSessionToken()
    return position
  }
  const missing = splitSessionToken(token)
    .map(decode)
    .filter((position) => !view.includesSessionPosition(position))
  const deadlineAt = performance.now() + timeoutMs
  while (missing.length > 0) {
    const withinMs = deadlineAt - performance.now()
    const answers = missing
      .splice(0, WAITS_AT_ONCE)
      .map((position) => driver.submitQuery({ type: 'session', position, withinMs }))
    for (const { outcome } of await Promise.all(answers)) {
      if (outcome.isReached) continue
      const message = `this daemon could not confirm within ${timeoutMs} ms that it has all that the session has written or seen: ${explain(outcome, members())}. Nothing was read or written. Ask again, or begin a new session`
      throw new HearsayError('NOT_HERE_YET', message)
    }
  }
}

function explain(
  { issuer, lacksWrite, unconfirmed }: Extract<SessionOutcome, { isReached: false }>,
  members: readonly Member[],
): string {
  const nameOf = (peer: string): string => members.find((one) => one.peer === peer)?.name ?? peer
  const last = `${issuer === undefined ? 'the daemon' : `${nameOf(issuer)}, the daemon`} that served it last,`
  if (lacksWrite) return `a write of ${last} has not arrived`
  const others = unconfirmed.filter((peer) => peer !== issuer).map(nameOf)
  if (others.length === 0) return `${last} has not answered`
  const more = others.length > NAMED_MAX ? ` and ${others.length - NAMED_MAX} more` : ''
  return `${last} has not answered, and writes of ${others.slice(0, NAMED_MAX).join(', ')}${more} may be missing here`
}
