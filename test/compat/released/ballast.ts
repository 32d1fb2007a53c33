/**
 * Takes more and more memory in the process that preloads this file (`node --import`), from its SIGUSR2 on. A daemon then moves
 * the values of even a small map to the disk.
 */
const STEP = { bytes: 1024 * 1024, ms: 200 }

const ballast: Buffer[] = []

process.once('SIGUSR2', () => {
  setInterval(() => ballast.push(Buffer.alloc(STEP.bytes, 1)), STEP.ms).unref()
})
