/**
 * A small JSON file in the data directory, which is read at the start and replaced atomically. Only its owner may read it.
 *
 * There are two kinds. A *cache* (`peers.json`, `members.json`) is sent again by peers, so no fault of it ends a daemon. The
 * others (`roster.json`, `allow.json`) keep removed machines out, so a daemon does not start without them.
 */
import { readFile, rename } from 'node:fs/promises'
import type { Log } from '../log.ts'
import { errorCodeOf, writeFileAtomic } from './durable-files.ts'

const FILE_MODE = 0o600

export interface StateFormat<T> {
  /** Throws if the file is damaged. */
  decode(json: unknown): T
  encode(state: T): string
}

type Fault = 'unreadable' | 'damaged'

export class StateFile<T> {
  readonly path: string
  readonly #format: StateFormat<T>
  #lastWrite: Promise<unknown> = Promise.resolve()

  constructor(path: string, format: StateFormat<T>) {
    this.path = path
    this.#format = format
  }

  /** Undefined if the file is missing, or if it cannot be used and `onFault` does not throw. */
  async read(
    onFault: (cause: unknown, fault: Fault) => Promise<void> | void,
  ): Promise<T | undefined> {
    let fault: Fault = 'unreadable'
    try {
      const text = await readFile(this.path, 'utf8')
      fault = 'damaged'
      return this.#format.decode(JSON.parse(text))
    } catch (cause) {
      if (errorCodeOf(cause) !== 'ENOENT') await onFault(cause, fault)
      return undefined
    }
  }

  /** Saves the state as it is at the call, after earlier writes. Rejects with the error of the operating system. */
  write(state: T): Promise<void> {
    const text = this.#format.encode(state)
    const written = this.#lastWrite.then(() => writeFileAtomic(this.path, text, FILE_MODE))
    this.#lastWrite = written.catch(() => undefined)
    return written
  }
}

/** A state file whose faults are only logged. */
export class CacheFile<T> {
  readonly #file: StateFile<T>
  readonly #name: string
  readonly #log: Log
  #lastSave: Promise<void> = Promise.resolve()

  /** `name` is what the log calls the file. */
  constructor(path: string, name: string, format: StateFormat<T>, log: Log) {
    this.#file = new StateFile(path, format)
    this.#name = name
    this.#log = log
  }

  /** Undefined if the file is missing. One that cannot be used is moved aside. */
  load(): Promise<T | undefined> {
    const file = this.#file.path
    return this.#file.read(async (err, fault) => {
      const aside = `${file}.${fault}`
      const message = `${this.#name} is ${fault}: it was moved aside, and a new one is started`
      this.#log.warn({ file, aside, err }, message)
      await rename(file, aside).catch(() => undefined)
    })
  }

  save(state: T): void {
    this.#lastSave = this.#file.write(state).catch((err: unknown) => {
      this.#log.warn({ file: this.#file.path, err }, `${this.#name} was not written`)
    })
  }

  /** Resolves when every `save` so far has ended. */
  flush(): Promise<void> {
    return this.#lastSave
  }
}
