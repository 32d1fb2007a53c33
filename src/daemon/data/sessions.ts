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

type Unreached = Extract<SessionOutcome, { isReached: false }>

/** Resolves when this replica includes every position of the token. Throws BAD_TOKEN, NOT_HERE_YET. */
export async function awaitSession(
  driver: CoreDriver,
  token: string,
  options: WaitOptions,
  members: () => Member[],
): Promise<void> {
  for await (const { outcome } of awaitPositions(driver, token, options)) {
    const message = `this daemon could not confirm within ${options.timeoutMs} ms that it has all that the session has written or seen: ${explain(outcome, members())}. Nothing was read or written. Ask again, or begin a new session`
    throw new HearsayError('NOT_HERE_YET', message)
  }
}

/** The positions of the token that this daemon does not include after the wait. Throws BAD_TOKEN. */
export async function findMissingPositions(
  driver: CoreDriver,
  token: string,
  options: WaitOptions,
): Promise<string[]> {
  const missing: string[] = []
  for await (const { text } of awaitPositions(driver, token, options)) missing.push(text)
  return missing
}

/** Waits for each position of the token, and yields those that were not reached in time. */
async function* awaitPositions(
  driver: CoreDriver,
  token: string,
  { timeoutMs }: WaitOptions,
): AsyncGenerator<{ text: string; outcome: Unreached }> {
  const { view } = driver
  const decode = (text: string): { text: string; position: SessionPosition } => {
    const bytes = Buffer.from(text, 'base64url')
    // Node's decoder skips invalid characters, so only a round trip shows that the text is intact.
    const position = bytes.toString('base64url') === text && view.decodeSessionPosition(bytes)
    if (!position) throw badSessionToken()
    return { text, position }
  }
  const missing = splitSessionToken(token)
    .map(decode)
    .filter(({ position }) => !view.includesSessionPosition(position))
  const deadlineAt = performance.now() + timeoutMs
  while (missing.length > 0) {
    const withinMs = deadlineAt - performance.now()
    const answers = missing.splice(0, WAITS_AT_ONCE).map(async ({ text, position }) => {
      const { outcome } = await driver.submitQuery({ type: 'session', position, withinMs })
      return outcome.isReached ? [] : [{ text, outcome }]
    })
    yield* (await Promise.all(answers)).flat()
  }
}

function explain(
  { issuer, lacksWrite, unconfirmed }: Unreached,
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
