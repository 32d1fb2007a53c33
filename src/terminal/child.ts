/** The user's command after `--`. It runs without a shell, and gets the signals that this process gets. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { constants } from 'node:os'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'

import type { HealthCheck } from '../client/health-check.ts'
import { formatTimeSpan } from '../text/quantities.ts'
import { printToStderr } from './output.ts'
import { sanitizeForTerminal } from './bytes.ts'

/** The signals that ask a process to exit. */
const STOP_SIGNALS: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT']
/** The signals that are passed on to the command. */
const FORWARDED_SIGNALS: readonly NodeJS.Signals[] = [
  ...STOP_SIGNALS,
  'SIGUSR1',
  'SIGUSR2',
  'SIGWINCH',
]
/** A terminal sends these to its whole foreground process group. Many programs take a second SIGINT for "exit at once". */
const TERMINAL_SIGNALS: readonly NodeJS.Signals[] = ['SIGINT', 'SIGQUIT', 'SIGWINCH']
/** The signals that this process may raise on itself: they end Node without a core dump. */
const RAISABLE_SIGNALS: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGKILL']

/** A step that runs this long is reported, because every later change waits for it. */
const SLOW_MS = 30_000
/** The time from SIGTERM to SIGKILL for a command that ran too long. */
const GRACE_MS = 5000
/** The exit code after a time limit, as in timeout(1). */
const TIMED_OUT_CODE = 124

export interface Outcome {
  /** The exit code as a shell reports it: 126 or 127 if the command could not start, 128 + N after signal N. */
  code: number
  /** The signal that killed the command. */
  signal?: NodeJS.Signals
  /** A message; absent after exit code 0. */
  problem?: string
  started: boolean
  /** This process was asked to exit while the command ran. */
  stoppedBy?: NodeJS.Signals
}

interface RunOptions {
  /** Its standard input; that of this process if absent. */
  input?: Iterable<string>
  onStart?: () => void
  /** With a limit it has a process group of its own, so that its children end with it. */
  limitMs?: number | undefined
  /** The name of the command in messages; the program if absent. */
  name?: string | undefined
  /** Runs after the command has exited. Signals cannot interrupt it. */
  cleanUp?: () => Promise<void>
}

/** Resolves when the command has exited. */
export async function runChild(words: readonly string[], options: RunOptions): Promise<Outcome> {
  const { input, onStart, limitMs, cleanUp } = options
  const [program = '', ...args] = words
  const name = options.name ?? sanitizeForTerminal(program)
  const detached = limitMs !== undefined
  const timers: NodeJS.Timeout[] = []
  let hasTimedOut = false
  let stopped: Pick<Outcome, 'stoppedBy'> = {}
  let child: ReturnType<typeof spawn> | undefined
  const pass = (signal: NodeJS.Signals): void => {
    if (STOP_SIGNALS.includes(signal)) stopped = { stoppedBy: signal }
    // Without a pid, kill() would signal the whole process group.
    if (child?.pid === undefined) return
    if (detached) killGroup(child.pid, signal)
    else if (!TERMINAL_SIGNALS.includes(signal) || !isInForeground()) child.kill(signal)
  }
  for (const signal of FORWARDED_SIGNALS) process.on(signal, pass)
  try {
    const outcome = await new Promise<Outcome>((resolve, reject) => {
      const stdin = input === undefined ? 'inherit' : 'pipe'
      const own = spawn(program, args, { stdio: [stdin, 'inherit', 'inherit'], detached })
      child = own
      own.on('error', (error) => own.pid === undefined && reject(error))
      own.once('exit', (code, signal) => {
        if (!hasTimedOut) return resolve(exitOutcome(name, code, signal))
        killGroup(own.pid!, 'SIGKILL')
        const problem = `${name} was ended after ${formatTimeSpan(limitMs!)}`
        resolve({ code: TIMED_OUT_CODE, problem, started: true })
      })
      own.once('spawn', () => {
        onStart?.()
        const end = (): void => {
          hasTimedOut = true
          killGroup(own.pid!, 'SIGTERM')
          timers.push(setTimeout(() => killGroup(own.pid!, 'SIGKILL'), GRACE_MS))
        }
        if (detached) timers.push(setTimeout(end, limitMs))
        // A command need not read its input.
        if (input !== undefined) pipeline(Readable.from(input), own.stdin!).catch(() => undefined)
      })
    }).catch((error: unknown) => spawnFailureOutcome(program, error as NodeJS.ErrnoException))
    await cleanUp?.()
    return { ...outcome, ...stopped }
  } finally {
    timers.forEach(clearTimeout)
    for (const signal of FORWARDED_SIGNALS) process.off(signal, pass)
  }
}

/** Runs a command that is one step of many. If this process was asked to exit meanwhile, it exits afterwards. */
export async function runChildAndExitIfSignalled(
  argv: readonly string[],
  options: Pick<RunOptions, 'input' | 'limitMs' | 'name'>,
): Promise<Outcome> {
  const name = options.name ?? sanitizeForTerminal(argv[0] ?? '')
  const advice = options.limitMs === undefined ? '; --command-timeout sets a limit' : ''
  const slow = setTimeout(
    () =>
      printToStderr(
        `${name} has run for ${formatTimeSpan(SLOW_MS)}, and changes wait until it exits${advice}`,
      ),
    SLOW_MS,
  )
  const outcome = await runChild(argv, { input: [], ...options }).finally(() => clearTimeout(slow))
  const { stoppedBy: signal } = outcome
  if (signal !== undefined) exitWithChildStatus({ code: exitCodeForSignal(signal), signal })
  return outcome
}

/** Resolves with the signal that asks this process to exit, after `cleanUp`, which a second signal cannot interrupt. */
export async function runUntilStopped({
  onStart,
  cleanUp,
}: Pick<RunOptions, 'onStart' | 'cleanUp'>): Promise<Outcome> {
  // A listener for signals does not keep the process running.
  const alive = setInterval(() => undefined, 2 ** 30)
  let stop: (signal: NodeJS.Signals) => void
  const signal = await new Promise<NodeJS.Signals>((resolve) => {
    stop = resolve
    for (const one of STOP_SIGNALS) process.on(one, stop)
    onStart?.()
  })
  await cleanUp?.()
  clearInterval(alive)
  for (const one of STOP_SIGNALS) process.off(one, stop!)
  return { code: exitCodeForSignal(signal), signal, started: true }
}

/** A health check that a shell runs, without input or output. */
export function createCommandHealthCheck(command: string): HealthCheck {
  return async (signal) => {
    const child = spawn('/bin/sh', ['-c', command], { stdio: 'ignore', detached: true })
    const end = (): void => void (child.pid !== undefined && killGroup(child.pid, 'SIGKILL'))
    signal.addEventListener('abort', end)
    const [code, killedBy] = (await once(child, 'exit').finally(() =>
      signal.removeEventListener('abort', end),
    )) as [number | null, NodeJS.Signals | null]
    const { problem } = exitOutcome('its command', code, killedBy)
    if (problem !== undefined) throw new Error(problem)
  }
}

function killGroup(leader: number, signal: NodeJS.Signals): void {
  try {
    process.kill(-leader, signal)
  } catch {
    // The group has ended already.
  }
}

/** Exits with the code or the signal of the command, so that a supervisor sees the same as without this process in between. */
export function exitWithChildStatus({ code, signal }: Pick<Outcome, 'code' | 'signal'>): never {
  if (signal !== undefined && RAISABLE_SIGNALS.includes(signal)) process.kill(process.pid, signal)
  // Process 1 of a container survives its own signal.
  process.exit(code)
}

function exitOutcome(name: string, code: number | null, signal: NodeJS.Signals | null): Outcome {
  if (signal !== null) {
    return {
      code: exitCodeForSignal(signal),
      signal,
      problem: `${name} was killed by ${signal}`,
      started: true,
    }
  }
  const problem = code === 0 ? {} : { problem: `${name} exited with code ${code}` }
  return { code: code ?? 1, ...problem, started: true }
}

function spawnFailureOutcome(program: string, { code, message }: NodeJS.ErrnoException): Outcome {
  const hint = /\s/.test(program) ? '; no shell reads it, so give each word as an argument' : ''
  const reasons: Record<string, string> = {
    ENOENT: `no such program${hint}`,
    EACCES: 'permission denied',
  }
  const problem = sanitizeForTerminal(`cannot run ${program}: ${reasons[code ?? ''] ?? message}`)
  return { code: code === 'ENOENT' ? 127 : 126, problem, started: false }
}

function exitCodeForSignal(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal]
}

/** Whether this process, and so the command, is in the foreground process group of a terminal. */
function isInForeground(): boolean {
  try {
    const stat = readFileSync('/proc/self/stat', 'latin1')
    const [, , group, , , foreground] = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    return group === foreground
  } catch {
    return process.stdin.isTTY
  }
}
