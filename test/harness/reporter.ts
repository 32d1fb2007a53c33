/** Mocha's `spec` reporter, followed by the test files that took longest. */
import path from 'node:path'
import Mocha from 'mocha'

const FILES_SHOWN = 15

export default class Reporter extends Mocha.reporters.Spec {
  constructor(runner: Mocha.Runner, options: Mocha.MochaOptions) {
    super(runner, options)
    const msByFile = new Map<string, number>()
    const add = ({ file, duration = 0 }: Mocha.Runnable): void => {
      if (file !== undefined) msByFile.set(file, (msByFile.get(file) ?? 0) + duration)
    }
    runner.on('test end', add)
    runner.on('hook end', add)
    runner.once('end', () => {
      if (msByFile.size <= FILES_SHOWN) return
      const slowest = [...msByFile].toSorted(([, a], [, b]) => b - a).slice(0, FILES_SHOWN)
      for (const [file, ms] of slowest)
        console.log(`slow file: ${(ms / 1000).toFixed(0)} s ${path.relative('.', file)}`)
    })
  }
}
