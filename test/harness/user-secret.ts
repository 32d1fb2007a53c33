/** Daemons without a network key share a secret of their user. Importing this keeps it out of the real home. */
import { tmpdir } from 'node:os'
import path from 'node:path'
import { readUserSecret, userSecretFile } from '../../src/config/user-secret.ts'

/** A process that gets these variables can connect to the daemons of the test. */
export const USER_STATE = {
  XDG_STATE_HOME: path.join(tmpdir(), `hearsay-tests-${process.geteuid?.()}`),
}
Object.assign(process.env, USER_STATE)

export const USER_SECRET = readUserSecret(userSecretFile())
