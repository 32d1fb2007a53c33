/** The end of the demo or of an example before its own: by a signal, or because nobody reads what it prints. */

/** What a shell shows for a process that a signal ended is 128 and the signal's number. */
const SIGNALS = { SIGINT: 130, SIGTERM: 143, SIGHUP: 129 } as const
/** Nobody reads on: what was claimed may not have been seen. */
const EXIT_UNREAD = 1

export class Interrupted extends Error {
  readonly code: number

  constructor(code: number) {
    super()
    this.code = code
  }
}

/** Rejects at the first signal, or when nobody reads. At the second the program ends at once; its daemons with it. */
export function interruption(): Promise<never> {
  return new Promise((_, reject) => {
    process.stdout.on('error', () => reject(new Interrupted(EXIT_UNREAD)))
    let asked = false
    for (const signal of Object.keys(SIGNALS) as (keyof typeof SIGNALS)[]) {
      process.on(signal, () => {
        if (asked) process.exit(SIGNALS[signal])
        asked = true
        reject(new Interrupted(SIGNALS[signal]))
      })
    }
  })
}
