/** The options of commands that wait for other daemons. */
import type { Command } from 'commander'

import type { ConfirmOptions, GetOptions } from '../../control/client/client.ts'
import { PEERS_WAITED_FOR_MAX, WAIT_MS_MAX } from '../../api/limits.ts'
import { HearsayError } from '../../errors.ts'
import { parseCount } from './numbers.ts'
import { parseDurationFlag, parseTimeout } from '../../terminal/durations.ts'
import { parseVersionToken } from './tokens.ts'

export interface WaitOptions {
  wait?: string
  timeout?: string
}

/** Adds `--wait` and `--timeout` to a command that writes. */
export function withWaitOptions(command: Command): Command {
  return command
    .option('--wait <peers>', 'wait until this many other daemons have the change on disk')
    .option('--timeout <duration>', 'how long to wait for them (10s, at most 1m); then exit code 5')
}

/** `--wait` and `--timeout` as the client takes them. Throws BAD_ARGUMENT. */
export function parseConfirmOptions(options: WaitOptions): ConfirmOptions {
  const { wait, timeout } = options
  if (wait === undefined) {
    if (timeout === undefined) return {}
    throw new HearsayError('BAD_ARGUMENT', '--timeout: works only with --wait')
  }
  const peers = parseCount(wait, '--wait')
  if (peers > PEERS_WAITED_FOR_MAX) {
    const message = `--wait: at most ${PEERS_WAITED_FOR_MAX} peers, found ${wait}`
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  return { wait: peers, ...parseTimeoutOption(timeout) }
}

/** What these options let a command wait for, for the notice after a second. */
export function describeAwaitedCondition(options: {
  wait?: string
  after?: string
  maxStaleness?: string
}): string | undefined {
  const { wait, after, maxStaleness } = options
  if (wait !== undefined)
    return `${wait === '1' ? 'another daemon' : `${wait} other daemons`} to save it`
  if (after !== undefined) return 'the write of that token to arrive here'
  return maxStaleness === undefined ? undefined : 'other daemons, to know how old the data here is'
}

/** `--after`, `--max-staleness` and `--timeout` as the client takes them. Throws BAD_ARGUMENT, BAD_TOKEN. */
export function parseReadOptions(options: {
  after?: string
  maxStaleness?: string
  timeout?: string
}): GetOptions {
  const { after, maxStaleness, timeout } = options
  const staleMs = maxStaleness === undefined ? undefined : parseStaleness(maxStaleness)
  if (after === undefined && staleMs === undefined && timeout !== undefined) {
    const message = '--timeout: works only with --after or --max-staleness'
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  return {
    ...(after === undefined ? {} : { after: parseVersionToken('--after', after) }),
    ...(staleMs === undefined ? {} : { staleMs }),
    ...parseTimeoutOption(timeout),
  }
}

function parseTimeoutOption(text: string | undefined): { timeoutMs?: number } {
  const timeoutMs = parseTimeout(text, WAIT_MS_MAX)
  return timeoutMs === undefined ? {} : { timeoutMs }
}

function parseStaleness(text: string): number {
  const plain = { name: 'milliseconds', ms: 1 }
  return parseDurationFlag('--max-staleness', text, { like: '2s', plain })
}
