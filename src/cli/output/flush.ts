/**
 * Waits until the kernel has all output. `process.exit` discards what a full pipe has not taken yet,
 * and `drain` is emitted only after the stream's buffer has been full too.
 */
export async function flushOutput(): Promise<void> {
  for (const stream of [process.stdout, process.stderr]) {
    if (stream.writableLength > 0) await new Promise((resolve) => stream.write('', resolve))
  }
}
