/** Measures one window of time: its length, and what each process and the network used. */
import { cpuSeconds, forgetPeak, loopbackBytes, peakMiB } from './machine.ts'

export interface Metered {
  name: string
  pid: number
}

export interface ProcessCost {
  name: string
  cpuSeconds: number
  peakMiB: number
}

export interface Window {
  seconds: number
  processes: ProcessCost[]
  /** Of all processes, without the driver. */
  cpuSeconds: number
  driverCpuSeconds: number
  /** Of the process that used most. */
  peakMiB: number
  wireBytes: number
}

/** When windows were open, in microseconds of the monotonic clock. Only these parts of a CPU profile count. */
export const windowsOpen: { from: number; to: number }[] = []

const microseconds = (): number => Number(process.hrtime.bigint() / 1000n)

/**
 * Measures what `work` uses. `starting` is called at the end, and returns the processes that were started meanwhile. They
 * count from their start.
 */
export async function metered<T>(
  running: readonly Metered[],
  work: () => Promise<T>,
  starting: () => Metered[] = () => [],
): Promise<{ result: T; window: Window }> {
  for (const { pid } of running) forgetPeak(pid)
  const cpuBefore = running.map(({ pid }) => cpuSeconds(pid))
  const driverBefore = cpuSeconds(process.pid)
  const wireBefore = loopbackBytes()
  const from = microseconds()
  const result = await work()
  const to = microseconds()
  const wireBytes = loopbackBytes() - wireBefore
  windowsOpen.push({ from, to })
  const processes = [...running, ...starting()].map(({ name, pid }, i) => ({
    name,
    cpuSeconds: cpuSeconds(pid) - (cpuBefore[i] ?? 0),
    peakMiB: peakMiB(pid),
  }))
  const window = {
    seconds: (to - from) / 1e6,
    processes,
    cpuSeconds: processes.reduce((sum, one) => sum + one.cpuSeconds, 0),
    driverCpuSeconds: cpuSeconds(process.pid) - driverBefore,
    peakMiB: Math.max(0, ...processes.map((one) => one.peakMiB)),
    wireBytes,
  }
  return { result, window }
}

export function quantile(values: readonly number[], fraction: number): number {
  const sorted = values.toSorted((a, b) => a - b)
  return sorted[Math.min(sorted.length - 1, Math.floor(fraction * sorted.length))] ?? NaN
}

export async function timedMs(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now()
  await work()
  return performance.now() - began
}

export async function medianMs(times: number, work: () => Promise<unknown>): Promise<number> {
  const all: number[] = []
  while (all.length < times) all.push(await timedMs(work))
  return quantile(all, 0.5)
}
