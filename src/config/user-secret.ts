/**
 * The admission secret of daemons without a network key. Every user of a machine can reach a port on loopback, so these daemons
 * admit only those that can read the same file.
 */
import { randomBytes } from 'node:crypto'
import {
  existsSync,
  linkSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'
import { HearsayError } from '../errors.ts'
import type { Log } from '../log.ts'
import { nonRootOwnerIfRunningAsRoot } from '../store/dir-owner.ts'
import { errorCodeOf } from '../store/durable-files.ts'
import { processEnvironment, stateDirectory } from './config.ts'
import { currentUserAndGroups, isPrivate } from './secret-file.ts'

const SECRET_BYTES = 32

/** It is not in a data directory: that may belong to another user, and is copied and deleted. */
export function userSecretFile(): string {
  return path.join(stateDirectory(processEnvironment()), 'hearsay-local.key')
}

/** Creates the file if it is absent. Throws an error that says why it cannot be used. */
export function readUserSecret(file: string): Uint8Array {
  if (!existsSync(file)) createSecretFile(file)
  const [stats, user] = [statSync(file), currentUserAndGroups()]
  if (stats.uid !== user.uid) throw new Error('it belongs to another user')
  if (!isPrivate(stats, user)) throw new Error('other users can read it, so delete it')
  const secret = Buffer.from(readFileSync(file, 'latin1'), 'hex')
  if (secret.length !== SECRET_BYTES) throw new Error('it is damaged, so delete it')
  return secret
}

/** A link appears whole and replaces nothing, so daemons that start at once agree on one secret. */
function createSecretFile(file: string): void {
  let existing = path.dirname(file)
  while (!existsSync(existing)) existing = path.dirname(existing)
  // Some forms of sudo keep $HOME. A file of root there would lock that user out.
  if (nonRootOwnerIfRunningAsRoot(existing)) throw new Error(`${existing} belongs to another user`)
  mkdirSync(path.dirname(file), { recursive: true, mode: 0o700 })
  const temporary = `${file}.${randomBytes(6).toString('hex')}`
  try {
    const text = `${randomBytes(SECRET_BYTES).toString('hex')}\n`
    writeFileSync(temporary, text, { mode: 0o600, flag: 'wx', flush: true })
    linkSync(temporary, file)
  } catch (error) {
    if (errorCodeOf(error) !== 'EEXIST') throw error
  } finally {
    rmSync(temporary, { force: true })
  }
}

/** Without a usable file, a daemon runs alone on a secret that nobody has. If it was told to join others, this throws BAD_KEY_FILE. */
export function secretWithoutNetworkKey(joinsOthers: boolean, log: Log): Uint8Array {
  const file = userSecretFile()
  try {
    return readUserSecret(file)
  } catch (cause) {
    const message = `no other daemon can connect to this one: without a network key they share the secret in ${file}, which cannot be used (${(cause as Error).message}). Set XDG_STATE_HOME to a directory of this user, or give --network-key`
    if (joinsOthers) throw new HearsayError('BAD_KEY_FILE', message, { cause })
    log.warn({ code: 'BAD_KEY_FILE' }, message)
    return randomBytes(SECRET_BYTES)
  }
}
