/** Memory after a full garbage collection. The RSS also counts garbage, so it depends on timing. */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

export function collectGarbage(): void {
  setFlagsFromString('--expose-gc')
  // Array buffers that the first collection frees are counted only when the second begins.
  runInNewContext('gc(); gc()')
}

export function liveBytes(): number {
  collectGarbage()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}
