/**
 * Rotates the secret of a key file in three steps. Between two steps no member refuses another one.
 *
 *     step   the file before   after        then every daemon
 *     1      old               old, new     accepts both, and uses the old one: some daemons do not have the new file yet
 *     2      old, new          new, old     accepts both, and uses the new one, which all know now
 *     3      new, old          new          accepts only the new one, which all use now
 *
 * A member that is one step ahead or behind shares a secret with every other member. Two steps apart they may share none. So the
 * next step may begin only when every daemon has read the file of the last one.
 *
 * The file itself says which step it has reached (`rotation`), because two secrets alone do not show it. Everything else in it
 * is kept: comments, owner and mode. The file is replaced atomically.
 */
import { randomBytes } from 'node:crypto'
import { readFile, realpath, stat } from 'node:fs/promises'
import { isSeq, parseDocument } from 'yaml'
import type { Document } from 'yaml'

import { HearsayError } from '../errors.ts'
import { publicIdOfSecret } from '../net/admission/admission.ts'
import { writeFileAtomic } from '../store/durable-files.ts'
import { toHex, readKeyFileForEditing, SECRET_BYTES } from './key-file.ts'
import type { NetworkKey } from './key-file.ts'
import { decodeYamlBytes } from './yaml-file.ts'

export interface RotationStep {
  step: 1 | 2 | 3
  /** Labels of the secrets that are in the file now. */
  labels: string[]
  /** Label of the secret that steps 1 and 2 add, and that is alone after step 3. */
  fresh: string
  old: string
}

/** Takes the next step with a key file. If it throws BAD_KEY_FILE, the file has not changed. */
export async function rotateKeyFile(file: string): Promise<RotationStep> {
  const key = readKeyFileForEditing(file)
  const doc = parseDocument(decodeYamlBytes(await readFile(file)), { schema: 'failsafe' })
  const taken = applyRotationStep(file, key, doc)
  await replaceKeyFile(file, doc.toString({ lineWidth: 0 }))
  return taken
}

/** Replaces a key file, and keeps its owner, its mode and a symbolic link to it. If it throws BAD_KEY_FILE, the file has not changed. */
export async function replaceKeyFile(file: string, text: string): Promise<void> {
  try {
    const place = await realpath(file)
    const { uid, gid, mode } = await stat(place)
    await writeFileAtomic(place, text, mode & 0o777, { uid, gid })
  } catch (cause) {
    const message = `${file} was not changed: ${(cause as Error).message}`
    throw new HearsayError('BAD_KEY_FILE', message, { cause })
  }
}

function applyRotationStep(file: string, key: NetworkKey, doc: Document): RotationStep {
  const list = doc.get('secrets')
  if (!isSeq(list)) throw new HearsayError('BAD_KEY_FILE', `${file}: "secrets" is not a list`)
  const [first, second] = key.secrets
  if (key.rotation === undefined) {
    if (second !== undefined) throw ambiguousRotationError(file, key.secrets.length)
    const secret = randomBytes(SECRET_BYTES)
    list.add(doc.createNode(toHex(secret)))
    doc.set('rotation', 'added')
    return describeRotationStep(1, [first, secret], { fresh: secret, old: first })
  }
  if (second === undefined || key.secrets.length > 2)
    throw ambiguousRotationError(file, key.secrets.length)
  if (key.rotation === 'added') {
    list.items.reverse()
    doc.set('rotation', 'used')
    return describeRotationStep(2, [second, first], { fresh: second, old: first })
  }
  list.items.splice(1)
  doc.delete('rotation')
  return describeRotationStep(3, [first], { fresh: first, old: second })
}

function describeRotationStep(
  number: RotationStep['step'],
  secrets: Uint8Array[],
  { fresh, old }: { fresh: Uint8Array; old: Uint8Array },
): RotationStep {
  return {
    step: number,
    labels: secrets.map(publicIdOfSecret),
    fresh: publicIdOfSecret(fresh),
    old: publicIdOfSecret(old),
  }
}

function ambiguousRotationError(file: string, secrets: number): HearsayError {
  return new HearsayError(
    'BAD_KEY_FILE',
    `${file} has ${secrets} secrets, but does not say which step of the rotation it has reached. With one secret and no line ` +
      '"rotation", a new rotation begins. With two secrets, add the line "rotation: added" if the second one is new and not used ' +
      'yet, or "rotation: used" if the first one is new',
  )
}
