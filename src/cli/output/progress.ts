/** A progress bar on standard error when that is a terminal, nothing otherwise. */
import { SingleBar } from 'cli-progress'

import { onInterrupt } from '../interrupt.ts'
import { formatNumber } from '../../text/quantities.ts'

export class Progress {
  readonly #bar: SingleBar | undefined
  #removeHandler: (() => void) | undefined

  /** Without a `total`, it shows only how much is done. */
  constructor(what: string, total: number | undefined) {
    if (!process.stderr.isTTY) return
    const measured = total !== undefined && total > 0
    this.#bar = new SingleBar({
      format: measured ? `${what} [{bar}] {percentage}%  {keys} keys` : `${what}  {keys} keys`,
      barCompleteChar: '=',
      barIncompleteChar: ' ',
      hideCursor: true,
      clearOnComplete: true,
      stopOnComplete: false,
    })
    // Set before the bar hides the cursor. The option "gracefulExit" of the library would remove only the bar, and the
    // command would continue unseen.
    this.#removeHandler = onInterrupt(() => this.#bar?.stop())
    this.#bar.start(measured ? total : 0, 0, { keys: '0' })
  }

  update(done: number, keys: number): void {
    this.#bar?.update(done, { keys: formatNumber(keys) })
  }

  stop(): void {
    this.#removeHandler?.()
    this.#bar?.stop()
  }
}
