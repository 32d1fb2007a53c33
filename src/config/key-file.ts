/**
 * The key file: a secret that all daemons of a fleet share.
 *
 *     version: 1
 *     cluster: 32 hexadecimal digits      which fleet this is; permanent
 *     fingerprint: 64 hexadecimal digits  key of the fingerprints that replicas compare; permanent
 *     secrets:                            a peer needs one of them; the first is used, all are accepted
 *       - 64 hexadecimal digits
 *     rotation: added | used              only while a secret is being rotated; key-rotation.ts
 *
 * Only the secrets can be changed: cluster and fingerprint are part of the data.
 *
 * It is YAML, so that it can have comments. Everything is read as text, because digits such as 12e4… would be a number. Messages
 * name the file and the line, but never show what is there.
 */
import { randomBytes } from 'node:crypto'
import { statSync } from 'node:fs'
import path from 'node:path'
import * as z from 'zod'

import { HearsayError } from '../errors.ts'
import { findClosestName } from '../util/nearest.ts'
import { isPrivate, filePermissionAdvice, currentUserAndGroups } from './secret-file.ts'
import type { Permissions } from './secret-file.ts'
import { containsSecret, withSecretsMaskedInErrors } from './secrets.ts'
import { readYamlFile, describeFileError } from './yaml-file.ts'

const VERSION = '1'
const CLUSTER_ID_BYTES = 16
const FINGERPRINT_KEY_BYTES = 32
export const SECRET_BYTES = 32

/** A rotation needs two. Every dial tries them one after the other, so the list stays short. */
const SECRETS_MAX = 4

export interface NetworkKey {
  /** 16 bytes. */
  clusterId: Uint8Array
  /** 32 bytes. */
  fingerprintKey: Uint8Array
  /** 32 bytes each, at least one. The first is used, and all are accepted. */
  secrets: [Uint8Array, ...Uint8Array[]]
  /** Which step a rotation has reached: whether the new secret is only accepted, or used. */
  rotation?: 'added' | 'used'
}

/**
 * What a leaf has of the network key: no secret, so it can never pass the handshake of members
 * (L2 no-secret-for-leaves).
 */
export type LeafKey = Pick<NetworkKey, 'clusterId' | 'fingerprintKey'>

export function newNetworkKey(): NetworkKey {
  return {
    clusterId: randomBytes(CLUSTER_ID_BYTES),
    fingerprintKey: randomBytes(FINGERPRINT_KEY_BYTES),
    secrets: [randomBytes(SECRET_BYTES)],
  }
}

export function formatNetworkKey(key: NetworkKey): string {
  return `# The network key of a hearsay fleet. Everybody who has this file can join the fleet, read the map and change it.
# Copy it to each machine over a safe channel, and let nobody else read it (chmod 600).

version: ${VERSION}

# These two never change. Other values make another fleet.
cluster: ${toHex(key.clusterId)}
fingerprint: ${toHex(key.fingerprintKey)}

# A daemon needs one of these secrets to join. The first one is used, and all are accepted.
# "hearsay network-key rotate FILE" replaces the secret in three steps, while the fleet runs.
secrets:
${key.secrets.map((secret) => `  - ${toHex(secret)}\n`).join('')}`
}

/** It has no `secrets`, so `readKeyFile` refuses it. */
export function formatLeafKey(key: LeafKey): string {
  return `# The key of a leaf of a hearsay fleet. It is no network key, and admits nobody.

version: ${VERSION}
cluster: ${toHex(key.clusterId)}
fingerprint: ${toHex(key.fingerprintKey)}
`
}

/** Undefined unless the text is that of `formatLeafKey`. */
export function parseLeafKey(text: string): LeafKey | undefined {
  const [, cluster, fingerprint] =
    /^version: 1\ncluster: ([0-9a-f]{32})\nfingerprint: ([0-9a-f]{64})$/m.exec(text) ?? []
  if (cluster === undefined || fingerprint === undefined) return undefined
  return { clusterId: Buffer.from(cluster, 'hex'), fingerprintKey: Buffer.from(fingerprint, 'hex') }
}

export function toHex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex')
}

const hexBytesSchema = (bytes: number) =>
  z
    .string({ error: `expected ${bytes * 2} hexadecimal digits, found none` })
    .transform((text, context) => {
      if (text.length === bytes * 2 && /^[0-9a-fA-F]*$/.test(text)) {
        return new Uint8Array(Buffer.from(text, 'hex'))
      }
      const found =
        text.length === bytes * 2 ? 'another character among them' : `${text.length} characters`
      context.addIssue({
        code: 'custom',
        message: `expected ${bytes * 2} hexadecimal digits, found ${found}`,
      })
      // oxlint-disable-next-line typescript/no-unsafe-never -- zod asks for it after an issue
      return z.NEVER
    })

const SECRETS_EXPECTED = `expected a list of 1 to ${SECRETS_MAX} secrets`

const keySchema = z.strictObject(
  {
    version: z.literal(VERSION, {
      error: `expected ${VERSION}; a file of a later version needs a later hearsay`,
    }),
    cluster: hexBytesSchema(CLUSTER_ID_BYTES),
    fingerprint: hexBytesSchema(FINGERPRINT_KEY_BYTES),
    secrets: z
      .array(hexBytesSchema(SECRET_BYTES), { error: SECRETS_EXPECTED })
      .min(1, SECRETS_EXPECTED)
      .max(SECRETS_MAX, SECRETS_EXPECTED),
    rotation: z
      .enum(['added', 'used'], {
        error: 'expected added or used: the step that a rotation has reached',
      })
      .optional(),
  },
  {
    error: (issue) =>
      issue.code === 'invalid_type'
        ? 'not a network key; "hearsay network-key > FILE" makes one'
        : undefined,
  },
)

/** Throws BAD_KEY_FILE. */
export function readKeyFile(file: string): NetworkKey {
  return withSecretsMaskedInErrors(() =>
    loadKeyFile(file, (stat) => isPrivate(stat, currentUserAndGroups())),
  )
}

/** As `readKeyFile`, for the user who manages the file, and need not be in the group of the daemon. */
export function readKeyFileForEditing(file: string): NetworkKey {
  return withSecretsMaskedInErrors(() => loadKeyFile(file, isPrivateToItsGroup))
}

/** As `readKeyFileForEditing`, for a copy that is read once, as from a password manager: it may be a pipe, and on one line. */
export function readKeptKeyFile(file: string): NetworkKey {
  return withSecretsMaskedInErrors(() => loadKeyFile(file, isPrivateToItsGroup, true))
}

const isPrivateToItsGroup = (stat: Permissions): boolean =>
  isPrivate(stat, { uid: undefined, groups: [stat.gid] })

/** The settings of a key file whose line breaks are gone. Its comments have none of these words before a colon. */
const SETTING =
  /(?:version|cluster|fingerprint):\s*[0-9a-f]+?(?=\s|#|$|cluster:|fingerprint:|secrets:)|secrets:(?:\s*-\s*[0-9a-f]+)+|rotation:\s*(?:added|used)/gi

function withLineBreaks(text: string): string {
  if (text.trim().includes('\n')) return text
  const settings = text.toLowerCase().match(SETTING)
  return settings?.join('\n').replaceAll(/\s*-\s*/g, '\n  - ') ?? text
}

type PermissionCheck = (stat: Permissions) => boolean

function loadKeyFile(file: string, isSafe: PermissionCheck, isKept = false): NetworkKey {
  const resolved = path.resolve(file)
  checkKeyFilePermissions(resolved, file, isSafe, isKept)
  const repair = isKept ? withLineBreaks : undefined
  const yaml = readYamlFile(resolved, 'BAD_KEY_FILE', { shown: file, secret: true, repair })
  const result = keySchema.safeParse(withLowerCaseNames(yaml.content))
  if (!result.success) {
    const issue = result.error.issues[0]
    const at = issue?.path ?? []
    const unknown = issue?.code === 'unrecognized_keys' ? issue.keys[0] : undefined
    const where = unknown === undefined ? yaml.where(at) : yaml.whereKey(at, unknown)
    const what = unknown === undefined ? issue?.message : unknownKeyMessage(unknown)
    const name = at.length > 0 ? `${at.join('.')}: ` : ''
    throw new HearsayError('BAD_KEY_FILE', `${where}: ${name}${what}`)
  }
  const { cluster, fingerprint, secrets, rotation } = result.data
  return {
    clusterId: cluster,
    fingerprintKey: fingerprint,
    secrets: secrets as NetworkKey['secrets'],
    ...(rotation === undefined ? {} : { rotation }),
  }
}

/** A key file that was kept on paper or in a password manager may come back in capitals. */
function withLowerCaseNames(content: unknown): unknown {
  if (typeof content !== 'object' || content === null || !('VERSION' in content)) return content
  return Object.fromEntries(
    Object.entries(content).map(([name, value]) => [name.toLowerCase(), value]),
  )
}

/** The message does not show the unknown key: a secret may be where a name should be. */
function unknownKeyMessage(name: string): string {
  const known = Object.keys(keySchema.shape)
  const meant = findClosestName(name, known)
  return meant === undefined
    ? `unknown key; known are ${known.join(', ')}`
    : `unknown key; did you mean ${meant}?`
}

function checkKeyFilePermissions(
  resolved: string,
  file: string,
  isSafe: PermissionCheck,
  mayBePipe: boolean,
): void {
  let stat
  try {
    stat = statSync(resolved)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code !== 'EACCES' && containsSecret(path.basename(file))) {
      const message = `${file}: this seems to be the key itself: save it in a file, and give the path of that file`
      throw new HearsayError('BAD_KEY_FILE', message, { cause: error })
    }
    const missing = code === 'ENOENT'
    const hint = missing
      ? '; "hearsay network-key > FILE" makes one for a new fleet; for an existing fleet, copy its file'
      : ''
    throw new HearsayError('BAD_KEY_FILE', `${file}: ${describeFileError(error)}${hint}`, {
      cause: error,
    })
  }
  if (mayBePipe && stat.isFIFO()) return
  if (!stat.isFile()) throw new HearsayError('BAD_KEY_FILE', `${file}: not a regular file`)
  if (!isSafe(stat)) {
    const mode = (stat.mode & 0o777).toString(8).padStart(4, '0')
    throw new HearsayError(
      'BAD_KEY_FILE',
      `${file}: its mode is ${mode}, so other users can read or change it; ${filePermissionAdvice(file, stat)}`,
    )
  }
}
