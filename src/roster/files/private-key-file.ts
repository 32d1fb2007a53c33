/**
 * The file of an admin key, or of the offline *recovery key* that can replace it: a comment, the private key, and the
 * *lineage*, the chain of signed key changes (*endorsements*) up to the admin key. All data is hexadecimal and outside
 * comments, so it survives a password manager (A15 tolerant-key-files).
 * Rules: docs/internals/admin-key.md#the-promises
 */
import { privateKeyFromRaw } from '@libp2p/crypto/keys'
import type { PrivateKey, PublicKey } from '@libp2p/interface'
import * as z from 'zod'
import {
  Certificate,
  certifiedKeyOf,
  Endorsements,
  isCertified,
  Lineage,
} from '../records/lineage.ts'
import type { Certified } from '../records/lineage.ts'
import { KeyText, keyToText, parseJson, sign, verify } from '../records/signed.ts'

const ADMIN_COMMENT = 'The admin key of a hearsay fleet. Whoever has it can add and remove members.'
const RECOVERY_COMMENT =
  'The recovery key of a hearsay fleet. Whoever has it can replace the admin key. Keep it offline.'

const PRIVATE_KEY = /(?<![0-9a-f])[0-9a-f]{128}(?![0-9a-f])/i
const WRAPPED_PRIVATE_KEY = /(?<![0-9a-f])(?:[0-9a-f]\s*){127}[0-9a-f](?![0-9a-f])/i
/** The pattern allows white space, because the digits may have been wrapped. */
const LINEAGE = /lineage:([0-9a-f\s]*)/i
/** The comment in which a file of 0.7.0 has the endorsements, in base64url. */
const LINEAGE_COMMENT = /#\s*lineage\s+(\S+)/i

const Content = z.object({
  admin: KeyText,
  endorsements: Endorsements,
  certificate: Certificate.optional(),
})

/**
 * The private key in lower-case hexadecimal. A key on one line is preferred to one that is wrapped over several,
 * because two unrelated hexadecimal numbers in the file can together have the length of a key.
 */
function privateKeyDigits(text: string): string {
  const [digits = ''] = PRIVATE_KEY.exec(text) ?? WRAPPED_PRIVATE_KEY.exec(text) ?? []
  return digits.replaceAll(/\s/g, '').toLowerCase()
}

const formatKey = (key: PrivateKey, comment: string): string =>
  `# ${comment}\n${Buffer.from(key.raw).toString('hex')}\n`

/**
 * Formats the line after the key. Only a recovery key's file also has a *certificate*: an admin key's signed statement
 * that this is the fleet's recovery key.
 */
export function formatLineage({
  lineage: { admin, endorsements },
  certificate,
}: Pick<Certified, 'lineage'> & Partial<Certified>): string {
  const content: z.infer<typeof Content> = { admin, endorsements: [...endorsements], certificate }
  return `lineage: ${Buffer.from(JSON.stringify(content)).toString('hex')}\n`
}

/** If `lineage` is undefined, the file does not say whether the key has a lineage. */
export function formatAdminKey(key: PrivateKey, lineage: Lineage | undefined): string {
  if (lineage === undefined)
    return formatKey(key, 'An admin key of a hearsay fleet, whose history is unknown.')
  return formatKey(key, ADMIN_COMMENT) + formatLineage({ lineage })
}

/** The file of a recovery key without its lineage, which is appended when the fleet has certified the key. */
export const formatRecoveryKey = (key: PrivateKey): string => formatKey(key, RECOVERY_COMMENT)

/** Undefined if the text is damaged, or has another key than `expected`. */
export async function parsePrivateKey(
  text: string,
  expected?: PublicKey,
): Promise<PrivateKey | undefined> {
  try {
    const key = privateKeyFromRaw(Buffer.from(privateKeyDigits(text), 'hex'))
    // A key with a damaged private half can be decoded, and would sign records that no member takes.
    await verify(expected ?? key.publicKey, 'record', await sign(key, 'record', {}))
    return key
  } catch {
    return undefined
  }
}

/**
 * Whether the text has the private key of `admin`. An encoded private key ends with its public key, and only that half
 * is checked.
 */
export const hasKeyOf = (text: string, admin: PublicKey): boolean =>
  privateKeyDigits(text).endsWith(keyToText(admin))

/** The lineage in the file of an admin key. `missing`: the file does not say whether the key has one. */
export async function parseAdminLineage(
  text: string,
  { publicKey }: PrivateKey,
): Promise<Lineage | 'missing' | 'damaged'> {
  const admin = keyToText(publicKey)
  try {
    const comment = LINEAGE_COMMENT.exec(text)?.[1]
    const content = parseContent(text)
    // The lineage must end with this key. Otherwise a recovery key's file could pass for that of the first admin key.
    if (content !== undefined && content.admin !== admin) return 'damaged'
    const endorsements =
      content?.endorsements ??
      (comment && parseJson(Endorsements, Buffer.from(comment, 'base64url'), 'lineage'))
    // Releases up to 0.7.0 omit the lineage only for a fleet's first key. So if the file still has `ADMIN_COMMENT`, and
    // thus was not cut down to the bare key, the lineage is empty and not missing.
    if (!endorsements) return text.includes(ADMIN_COMMENT) ? new Lineage(admin, []) : 'missing'
    const lineage = new Lineage(admin, endorsements)
    await lineage.verify()
    return lineage.admin === admin ? lineage : 'damaged'
  } catch {
    return 'damaged'
  }
}

/** The certificate in the file of a recovery key. Undefined if it is missing or damaged. */
export async function parseCertified(
  text: string,
  { publicKey }: PrivateKey,
): Promise<Certified | undefined> {
  try {
    const { admin, endorsements, certificate } = parseContent(text) ?? {}
    if (!admin || !endorsements || !certificate) return undefined
    const certified = { lineage: new Lineage(admin, endorsements), certificate }
    const isOfKey = certifiedKeyOf(certificate) === keyToText(publicKey)
    return isOfKey && (await isCertified(certified)) ? certified : undefined
  } catch {
    return undefined
  }
}

/** Throws PROTOCOL_VIOLATION. */
function parseContent(text: string): z.infer<typeof Content> | undefined {
  const digits = LINEAGE.exec(text)?.[1]?.replaceAll(/\s/g, '')
  return digits === undefined
    ? undefined
    : parseJson(Content, Buffer.from(digits, 'hex'), 'lineage')
}
