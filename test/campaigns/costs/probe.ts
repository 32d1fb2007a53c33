/** Loaded into a daemon before its program. Answers each request on the socket `probe` with what was used since the last one. */
import { createServer } from 'node:net'
import { isMainThread } from 'node:worker_threads'

export interface Usage {
  cpuMs: number
  /** The longest turn of the event loop. Time in which other processes had the CPU does not count. */
  stallMs: number
}

const TICK_MS = 5

function now(): { wall: number; cpu: number } {
  const { user, system } = process.cpuUsage()
  return { wall: performance.now(), cpu: (user + system) / 1000 }
}

let asked = now()
let ticked = asked
let stallMs = 0

function tick(): void {
  const before = ticked
  ticked = now()
  stallMs = Math.max(stallMs, Math.min(ticked.wall - before.wall, ticked.cpu - before.cpu))
}

function take(): Usage {
  tick()
  const usage = { cpuMs: ticked.cpu - asked.cpu, stallMs }
  asked = ticked
  stallMs = 0
  return usage
}

if (isMainThread) {
  setInterval(tick, TICK_MS).unref()
  createServer((socket) => socket.on('data', () => socket.write(JSON.stringify(take()))))
    .listen('probe')
    .unref()
}
