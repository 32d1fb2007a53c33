/**
 * A *lineage* is the chain of *endorsements*, the signed key changes that lead from a fleet's first admin key to a
 * later one. Each admin key signs a *roster* of its own, the list of the fleet's machines and maps.
 * A *planned* change is signed by the previous admin key. A *recovery* is signed by the offline recovery key, which an
 * admin key has named in a *certificate*. A *label* is a key's fingerprint.
 * Rules: docs/internals/admin-key.md#the-lineage
 */
import type { PrivateKey } from '@libp2p/interface'
import * as z from 'zod'
import { ENDORSEMENT_LENGTH_MAX, ENDORSEMENTS_MAX } from './limits.ts'
import {
  keyFromText,
  KeyText,
  keyToText,
  labelOf,
  parseJson,
  sign,
  Signed,
  verify,
} from './signed.ts'
import { protocolViolationError } from '../../errors.ts'

/** The pattern fixes a certificate's length, so an endorsement that contains one fits `ENDORSEMENT_LENGTH_MAX`. */
const CERTIFICATE = /^\{"key":"([0-9a-f]{64})"\}$/
export const Certificate = Signed.refine(({ body }) => CERTIFICATE.test(body))
export const Endorsement = Signed.refine(({ body }) => body.length <= ENDORSEMENT_LENGTH_MAX)
export const Endorsements = z.array(Endorsement).max(ENDORSEMENTS_MAX)

const Count = z.int().nonnegative()
const Body = z.object({
  from: KeyText,
  admin: KeyText,
  /** How many records the new key's roster begins with, so that a receiver knows when it has all of them. */
  records: Count,
  /** The peer id of the daemon that signed (A16 removed-cannot-administer). Release 0.7.0 omits it. */
  by: z.string().optional(),
  /** The certificate of the recovery key, signed by `from`. */
  certificate: Certificate.optional(),
  /**
   * Present if the recovery key has signed. `at` is the signer's wall-clock time, and the later recovery wins. `serial`
   * counts this recovery and the earlier ones that its signer knew. It distinguishes a later recovery from a concurrent
   * one, and does not affect the order of lineages.
   */
  recovery: z.object({ at: Count, serial: Count }).optional(),
})
type Step = z.infer<typeof Body> & { signed: Signed }

/**
 * The certificate of a recovery key, and a lineage that proves it: either an endorsement contains the certificate, or
 * the lineage's last key has signed it.
 */
export interface Certified {
  lineage: Lineage
  certificate: Signed
}

export const certify = (admin: PrivateKey, key: string): Promise<Signed> =>
  sign(admin, 'certificate', { key })
export const certifiedKeyOf = ({ body }: Signed): string => CERTIFICATE.exec(body)![1]!

/** Whether the signatures of the lineage and of the certificate are right. */
export async function isCertified({ lineage, certificate }: Certified): Promise<boolean> {
  try {
    await lineage.verify()
    if (lineage.certificate !== undefined) return lineage.certificate.body === certificate.body
    await verify(keyFromText(lineage.admin), 'certificate', certificate)
    return true
  } catch {
    return false
  }
}

export class Lineage {
  /** The label of the first admin key. */
  readonly origin: string
  /** The first admin key. */
  readonly originKey: string
  /** The last admin key. */
  readonly admin: string
  readonly endorsements: readonly Signed[]
  readonly #steps: Step[]

  /** Does not check the signatures. `admin` is used only if there are no endorsements. Throws PROTOCOL_VIOLATION. */
  constructor(admin: string, endorsements: readonly Signed[]) {
    this.endorsements = endorsements
    this.#steps = endorsements.map((signed) => ({
      ...parseJson(Body, signed.body, 'endorsement'),
      signed,
    }))
    this.originKey = this.#steps[0]?.from ?? admin
    this.origin = labelOf(this.originKey)
    this.admin = this.#steps.at(-1)?.admin ?? admin
  }

  get length(): number {
    return this.#steps.length
  }

  /** How many records the roster of the last key begins with. */
  get records(): number {
    return this.#steps.at(-1)?.records ?? 0
  }

  get certificate(): Signed | undefined {
    return this.#stepWithCertificate?.certificate
  }

  get recoveryKey(): string | undefined {
    return this.certificate && certifiedKeyOf(this.certificate)
  }

  get recoveries(): number {
    return this.#stepWithCertificate?.recovery?.serial ?? 0
  }

  /**
   * The daemons that signed the endorsements which `other` lacks. An endorsement of 0.7.0 names no signer, and yields
   * undefined.
   */
  signersSince(other: Lineage): (string | undefined)[] {
    const isNew = ({ signed }: Step, at: number): boolean =>
      signed.body !== other.endorsements[at]?.body
    return this.#steps.filter(isNew).map(({ by }) => by)
  }

  /**
   * Whether every endorsement since `other` names its signer. Then none was signed by release 0.7.0, and each right to
   * a map has kept its id from roster to roster (A9 successor-content).
   */
  namesSignersSince(other: Lineage): boolean {
    return !this.signersSince(other).includes(undefined)
  }

  get #stepWithCertificate(): Step | undefined {
    return this.#steps.find(({ certificate }) => certificate !== undefined)
  }

  /** The body of the endorsement that the recovery key has signed, or the empty string if there is none. */
  get #recoveryText(): string {
    return this.#stepWithCertificate?.recovery === undefined
      ? ''
      : this.#stepWithCertificate.signed.body
  }

  /** Throws PROTOCOL_VIOLATION. */
  async verify(): Promise<void> {
    for (const [at, step] of this.#steps.entries()) {
      const { from, certificate, recovery, signed } = step
      const isLinked = at === 0 || from === this.#steps[at - 1]!.admin
      if (
        !isLinked ||
        ((certificate ?? recovery) !== undefined && step !== this.#stepWithCertificate)
      )
        throw protocolViolationError('a broken lineage')
      if (certificate !== undefined) await verify(keyFromText(from), 'certificate', certificate)
      const signer = recovery === undefined ? from : this.recoveryKey!
      await verify(keyFromText(signer), 'endorsement', signed)
    }
  }

  /** Whether a recovery has made the last key. */
  get endsWithRecovery(): boolean {
    return this.#steps.at(-1)?.recovery !== undefined
  }

  /**
   * Whether the key with this label is the last key or an earlier one. A recovery drops some earlier keys from the
   * lineage (A3 recovery-truncates).
   */
  hasKey(label: string): boolean {
    return [this.admin, ...this.#steps.map(({ from }) => from)].some(
      (key) => labelOf(key) === label,
    )
  }

  /** Whether only planned changes lead from the key with this label to the last one. */
  isPlannedFrom(label: string): boolean {
    const planned = this.#steps.slice(this.#steps.findIndex(({ recovery }) => recovery) + 1)
    return [this.admin, ...planned.map(({ from }) => from)].some((key) => labelOf(key) === label)
  }

  /** Whether this lineage equals `other`, or begins with it. */
  continues(other: Lineage): boolean {
    const isSame = ({ body }: Signed, at: number): boolean => body === this.endorsements[at]?.body
    return this.origin === other.origin && other.endorsements.every(isSame)
  }

  hasSameRecovery(other: Lineage): boolean {
    return this.#recoveryText === other.#recoveryText
  }

  /**
   * Whether this lineage is above `other` in the total order of lineages with the same first key (A4 only-upward). One
   * with a certificate ranks above one without. Then the later recovery wins, and the greater text if two have the same
   * time; then the longer lineage, then the greater last key. A daemon switches only to a higher lineage, so all end up
   * with the same key.
   */
  outranks(other: Lineage): boolean {
    const [own, theirs] = [this.#rank(), other.#rank()]
    const at = own.findIndex((part, place) => part !== theirs[place])
    return this.origin === other.origin && at >= 0 && own[at]! > theirs[at]!
  }

  #rank(): (number | string)[] {
    return [
      Number(this.certificate !== undefined),
      this.#stepWithCertificate?.recovery?.at ?? -1,
      this.#recoveryText,
      this.length,
      this.admin,
    ]
  }

  /**
   * Returns the lineage of the key `next.admin`. Its roster begins with that lineage and `next.statements` records.
   * @param signer the last admin key, or the recovery key if `recoveredAt` is given
   * @param certificate the roster's certificate of the recovery key, which this lineage may not contain yet
   */
  async endorse(
    signer: PrivateKey,
    next: { admin: PrivateKey; statements: number; by?: string },
    certificate: Signed | undefined,
    recoveredAt: number | undefined,
  ): Promise<Lineage> {
    const certified = this.#stepWithCertificate
    // A recovery takes the place of the endorsement that contains the certificate, and drops all later ones. So it fits
    // even if a thief of the admin key has extended the lineage to its maximum length (A3 recovery-truncates).
    const replaced = recoveredAt === undefined ? undefined : certified
    const kept = this.endorsements.slice(0, replaced && this.#steps.indexOf(replaced))
    const body: z.infer<typeof Body> = {
      from: replaced?.from ?? this.admin,
      admin: keyToText(next.admin.publicKey),
      by: next.by,
      records: kept.length + 1 + next.statements,
      certificate: certified === undefined ? certificate : replaced?.certificate,
    }
    if (recoveredAt !== undefined) {
      const at = Math.max(recoveredAt, (replaced?.recovery?.at ?? 0) + 1)
      body.recovery = { at, serial: this.recoveries + 1 }
    }
    return new Lineage(body.admin, [...kept, await sign(signer, 'endorsement', body)])
  }
}
