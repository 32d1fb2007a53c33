/**
 * The password of the TCP port. Its file can be replaced while the daemon runs, as a mounted Secret is. The new password is
 * accepted at once, and the old one until `reload`, so that clients can change over one by one.
 */
import { createHash, timingSafeEqual } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { isPrivate, filePermissionAdvice, currentUserAndGroups } from '../../config/secret-file.ts'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import { ThrottledLog } from '../../util/throttled-log.ts'

export interface Password {
  accepts(given: string): boolean
}

export class PasswordFile implements Password {
  readonly #file: string
  readonly #log: ThrottledLog
  #loaded: string

  /** Throws BAD_CONFIG. */
  constructor(file: string, log: Pick<Log, 'warn'>) {
    this.#file = file
    this.#log = new ThrottledLog(log)
    this.#loaded = readPassword(file)
  }

  accepts(given: string): boolean {
    if (constantTimeEquals(given, this.#loaded)) return true
    try {
      return constantTimeEquals(given, readPassword(this.#file))
    } catch (error) {
      const { code, message } = error as HearsayError
      this.#log.warn(code, { code }, `only the Redis password that was loaded works: ${message}`)
      return false
    }
  }

  /** Throws BAD_CONFIG, and then keeps the old password. */
  reload(): void {
    this.#loaded = readPassword(this.#file)
  }
}

function constantTimeEquals(a: string, b: string): boolean {
  const digest = (text: string): Buffer => createHash('sha256').update(text, 'latin1').digest()
  return timingSafeEqual(digest(a), digest(b))
}

/** Reads a private file that has one line. */
function readPassword(file: string): string {
  const fault = (what: string): HearsayError =>
    new HearsayError('BAD_CONFIG', `redis.passwordFile: ${file}: ${what}`)
  let stat
  let password
  try {
    stat = statSync(file)
    password = readFileSync(file, 'latin1').replace(/\r?\n$/, '')
  } catch (error) {
    throw fault((error as Error).message)
  }
  if (!isPrivate(stat, currentUserAndGroups()))
    throw fault(`others can read it; ${filePermissionAdvice(file, stat)}`)
  if (password === '' || /[\r\n]/.test(password)) throw fault('expected one line with the password')
  return password
}
