/**
 * Tells the service manager (systemd, Type=notify) that the daemon is ready, that it stops, a line for `systemctl status`,
 * and pings for the watchdog.
 *
 * The protocol sends a datagram to the unix socket in NOTIFY_SOCKET, and Node cannot send such datagrams. The packages that
 * can compile machine code when they are installed, and have had no release for years. `systemd-notify` comes with every
 * systemd. But to start a process from here copies the page tables of a process that has the whole map in memory: 200 ms
 * for a gigabyte, in which nothing else happens. So a shell is started early, while this process is small, and the shell
 * starts `systemd-notify`. The unit needs NotifyAccess=all, because a child process sends the messages.
 *
 * A ping says only that the event loop turns, because a restart cures nothing else. On a full disk it would end the reads, and the
 * daemon reopens its store by itself. It is sent three times within the allowed time, so that one may be lost.
 */
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { Writable } from 'node:stream'

import { loadProgress } from '../../daemon/base/load-progress.ts'
import type { Log } from '../../log.ts'

/**
 * Reads a status and a state, one line each, sends both to systemd, and prints the exit code. It ends when its input ends.
 * It ignores the signal that stops the whole unit, because the last message is still to be sent.
 */
const NOTIFY_SCRIPT = `trap '' TERM INT HUP
while IFS= read -r status && IFS= read -r state; do
  systemd-notify --status="$status" $state; echo $?
done`
const PINGS_PER_DEADLINE = 3
/** How often the line for `systemctl status` is renewed if there is no watchdog. */
const STATUS_INTERVAL_MS = 60_000
/** The unit's `TimeoutStartSec` once more, because indexing follows the last record. */
const EXTEND_START = 'EXTEND_TIMEOUT_USEC=900000000'

export class ServiceManager {
  readonly #log: Log
  readonly #watchdogMs: number | undefined
  readonly #notifier: Writable
  /** Messages that are not answered yet, in order. */
  readonly #pending: ((isDelivered: boolean) => void)[] = []
  #gone = false
  #timer: NodeJS.Timeout | undefined
  #warned = false
  #extendedAt = performance.now()

  private constructor(env: NodeJS.ProcessEnv, log: Log) {
    this.#log = log
    this.#watchdogMs = watchdogMs(env)
    const child = spawn('/bin/sh', ['-c', NOTIFY_SCRIPT], {
      env,
      stdio: ['pipe', 'pipe', 'ignore'],
    })
    this.#notifier = child.stdin
    const lost = (): void => {
      this.#gone = true
      for (const pending of this.#pending.splice(0)) pending(false)
    }
    child.once('error', lost)
    child.once('exit', lost)
    child.stdin.on('error', lost)
    createInterface({ input: child.stdout }).on('line', (code) =>
      this.#pending.shift()?.(code === '0'),
    )
    loadProgress.subscribe(this.#extendStart)
  }

  /** A store can be larger than memory, so no fixed timeout fits every start. A start that reads nothing still times out. */
  readonly #extendStart = (): void => {
    if (performance.now() - this.#extendedAt < STATUS_INTERVAL_MS) return
    this.#extendedAt = performance.now()
    void this.#notify('reading the store', EXTEND_START)
  }

  /** Undefined if no service manager waits for messages. Called before the program grows: see above. */
  static fromEnvironment(env: NodeJS.ProcessEnv, log: Log): ServiceManager | undefined {
    if ((env['NOTIFY_SOCKET'] ?? '') === '') return undefined
    return new ServiceManager(env, log)
  }

  /** Reports that the daemon is ready, and from then on its state in one line. */
  async notifyReady(summary: () => string): Promise<void> {
    loadProgress.unsubscribe(this.#extendStart)
    await this.#notify(summary(), 'READY=1')
    const every =
      this.#watchdogMs === undefined ? STATUS_INTERVAL_MS : this.#watchdogMs / PINGS_PER_DEADLINE
    this.#timer = setInterval(() => void this.#ping(summary()), every)
  }

  /** The last message. */
  async notifyStopping(): Promise<void> {
    clearInterval(this.#timer)
    await this.#notify('stopping', 'STOPPING=1')
    this.#notifier.end()
  }

  async #ping(summary: string): Promise<void> {
    // The last message is not answered yet. Another one would only wait behind it.
    if (this.#pending.length > 0) return
    await this.#notify(summary, this.#watchdogMs === undefined ? '' : 'WATCHDOG=1')
  }

  /** Never fails: a lost message to the service manager must not stop the daemon. */
  async #notify(
    status: string,
    state: '' | 'READY=1' | 'STOPPING=1' | 'WATCHDOG=1' | typeof EXTEND_START,
  ): Promise<void> {
    const isDelivered = await new Promise<boolean>((resolve) => {
      if (this.#gone) return resolve(false)
      this.#pending.push(resolve)
      this.#notifier.write(`${status.replaceAll(/[\r\n]+/g, ' ')}\n${state}\n`)
    })
    if (!isDelivered && !this.#warned) {
      const message = 'systemd-notify failed: systemd does not learn the state of this daemon'
      this.#log.error({ code: 'NOTIFY_FAILED' }, message)
    }
    this.#warned = !isDelivered
  }
}

/** The service manager expects a ping from this process within this time, in milliseconds. */
function watchdogMs(env: NodeJS.ProcessEnv): number | undefined {
  const microseconds = Number(env['WATCHDOG_USEC'] ?? 0)
  const pid = env['WATCHDOG_PID']
  const forUs = pid === undefined || pid === '' || Number(pid) === process.pid
  return forUs && microseconds > 0 ? microseconds / 1_000 : undefined
}
