/**
 * Loaded into a daemon before its program. Answers each request on the socket `probe` with what was used since the last one.
 * The request `collect` first collects all garbage.
 */
import { openSync, readSync } from 'node:fs'
import { createServer } from 'node:net'
import { availableParallelism } from 'node:os'
import { isMainThread } from 'node:worker_threads'
import { processMemory } from '../../../../src/memory/process-memory.ts'

export interface Usage {
  /** Of all threads. */
  cpuMs: number
  /** The longest turn of the event loop. Time in which other processes had the CPU does not count. */
  stallMs: number
}

const TICK_MS = 5
const CORES = availableParallelism()
const SCHEDSTAT = openSync(`/proc/self/task/${process.pid}/schedstat`, 'r')
const text = Buffer.alloc(100)

/** Milliseconds. `main`: CPU time of the main thread; `queued`: how long it has waited for a core. */
function now(): Record<'wall' | 'cpu' | 'main' | 'queued', number> {
  const { user, system } = process.cpuUsage()
  const length = readSync(SCHEDSTAT, text, 0, text.length, 0)
  const [main, queued] = text.toString('latin1', 0, length).split(' ')
  const cpu = (user + system) / 1000
  return { wall: performance.now(), cpu, main: Number(main) / 1e6, queued: Number(queued) / 1e6 }
}

let asked = now()
let ticked = asked
let stallMs = 0

function tick(): void {
  const before = ticked
  ticked = now()
  const since = (name: keyof typeof before): number => ticked[name] - before[name]
  // The daemon's other threads, such as those of the garbage collector, can have taken all cores for at most this long.
  const byItself = (since('cpu') - since('main')) / CORES
  const byOthers = Math.max(0, since('queued') - byItself)
  stallMs = Math.max(stallMs, Math.min(since('wall') - byOthers, since('cpu')))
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
  createServer((socket) =>
    socket.on('data', (request) => {
      if (String(request) === 'collect') processMemory.collect()
      socket.write(JSON.stringify(take()))
    }),
  )
    .listen('probe')
    .unref()
}
