/** Session tokens: issues them, and waits until this daemon has all that one stands for. */
import type { WaitOptions } from '../../api/daemon.ts'
import { BEHIND_WAIT_MS } from '../../api/limits.ts'
import type { Member } from '../../api/membership.ts'
import { badSessionToken, splitSessionToken } from '../../api/session-token.ts'
import { evictOldest } from '../../core/base/evict-oldest.ts'
import type { SessionOutcome, SessionPosition } from '../../core/contract/query-results.ts'
import { HearsayError } from '../../errors.ts'
import type { CoreDriver } from '../engine/core-driver.ts'
import { formatTruncatedList } from '../../text/some-of.ts'

/** How many members an error message names. */
const NAMED_MAX = 5
/** How many positions of a token are awaited together. Otherwise a long token would displace the waits of other sessions. */
const WAITS_AT_ONCE = 4

/** How long a failed wait for a position counts for later requests that may be served behind. */
const FAILED_WAIT_KEPT_MS = 5_000
const FAILED_WAITS_MAX = 4_096

interface FailedWait {
  waitedMs: number
  endedAt: number
  isRetrying: boolean
}

/** For each map, by position. */
const failedWaits = new WeakMap<CoreDriver, Map<string, FailedWait>>()

export function issueSessionToken({ view }: CoreDriver, isOpen: boolean): string {
  return Buffer.from(view.sessionPosition(isOpen)).toString('base64url')
}

interface Position {
  text: string
  position: SessionPosition
}

type Unreached = Extract<SessionOutcome, { isReached: false }>

/** Resolves when this replica includes every position of the token. Throws BAD_TOKEN, NOT_HERE_YET. */
export async function awaitSession(
  driver: CoreDriver,
  token: string,
  options: WaitOptions,
  members: () => Member[],
): Promise<void> {
  for await (const outcome of awaitPositions(driver, token, options, (one, withinMs) =>
    awaitPosition(driver, one.position, withinMs),
  )) {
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
  const wait = async ({ text, position }: Position, withinMs: number) =>
    (await isStillMissing(driver, { text, position }, withinMs)) ? text : undefined
  for await (const text of awaitPositions(driver, token, options, wait)) missing.push(text)
  return missing
}

/**
 * The time that a request has just waited in vain counts for the next ones. While they are served at
 * once, one wait goes on in the background, so that the end of a partition is noticed.
 */
async function isStillMissing(
  driver: CoreDriver,
  { text, position }: Position,
  withinMs: number,
): Promise<boolean> {
  const failed = failedWaits.get(driver) ?? new Map<string, FailedWait>()
  failedWaits.set(driver, failed)
  let known = failed.get(text)
  if (known && performance.now() - known.endedAt > FAILED_WAIT_KEPT_MS) known = undefined
  const waitedMs = known?.waitedMs ?? 0
  const wait = async (ms: number): Promise<boolean> => {
    const isMissing = (await awaitPosition(driver, position, ms)) !== undefined
    failed.delete(text)
    if (isMissing)
      failed.set(text, {
        waitedMs: Math.max(waitedMs, withinMs),
        endedAt: performance.now(),
        isRetrying: false,
      })
    evictOldest(failed, FAILED_WAITS_MAX)
    return isMissing
  }
  if (known === undefined || withinMs > waitedMs) return wait(withinMs - waitedMs)
  // The wait fails only if the engine has stopped.
  if (!known.isRetrying) wait(Math.max(waitedMs, BEHIND_WAIT_MS)).catch(() => undefined)
  known.isRetrying = true
  return true
}

async function awaitPosition(
  driver: CoreDriver,
  position: SessionPosition,
  withinMs: number,
): Promise<Unreached | undefined> {
  const { outcome } = await driver.submitQuery({ type: 'session', position, withinMs })
  return outcome.isReached ? undefined : outcome
}

/** Calls `wait` for each position of the token that is not included, and yields its results for those that were not reached. */
async function* awaitPositions<T>(
  driver: CoreDriver,
  token: string,
  { timeoutMs }: WaitOptions,
  wait: (position: Position, withinMs: number) => Promise<T | undefined>,
): AsyncGenerator<T> {
  const { view } = driver
  const decode = (text: string): Position => {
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
    const withinMs = Math.max(0, Math.ceil(deadlineAt - performance.now()))
    const answers = missing.splice(0, WAITS_AT_ONCE).map((one) => wait(one, withinMs))
    for (const answer of await Promise.all(answers)) if (answer !== undefined) yield answer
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
  return `${last} has not answered, and writes of ${formatTruncatedList(others, { shownMax: NAMED_MAX })} may be missing here`
}
