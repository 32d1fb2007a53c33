/**
 * Prepares a *recovery*: the offline recovery key replaces a lost or stolen admin key. It chooses the *lineage*, the
 * chain of signed key changes, that the recovery continues (A14 recovery-file-suffices).
 * Rules: docs/internals/admin-key.md#the-promises
 */
import { badArgumentError } from '../../errors.ts'
import type { Certified } from '../records/lineage.ts'
import { parseAdminLineage, parseCertified, parsePrivateKey } from '../files/private-key-file.ts'
import type { Roster } from '../records/roster.ts'
import { keyToText, labelOf } from '../records/signed.ts'
import type { Endorser } from './successor.ts'

/**
 * Throws BAD_ARGUMENT.
 * @param text the content of the recovery key's file
 * @param shown for each recovery key, the highest-ranking lineage that a peer has shown
 */
export async function prepareRecovery(
  roster: Roster,
  text: string,
  shown: ReadonlyMap<string, Certified> = new Map(),
): Promise<Endorser> {
  const { lineage, certificate, recoveryKey } = roster
  const key = await parsePrivateKey(text)
  if (key === undefined) throw badArgumentError('the file of the recovery key is damaged')
  const publicKey = keyToText(key.publicKey)
  if (recoveryKey !== undefined && recoveryKey !== publicKey)
    throw badArgumentError(
      `the file is not the recovery key of this fleet, ${labelOf(recoveryKey)}`,
    )
  const inFile = await parseCertified(text, key)
  if (certificate === undefined && inFile !== undefined && inFile.lineage.origin !== lineage.origin)
    throw badArgumentError('the file is the recovery key of another fleet')
  const ofPeer = shown.get(publicKey)
  const base = (certificate && { lineage, certificate }) ?? inFile ?? ofPeer
  if (base === undefined) {
    const found = await parseAdminLineage(text, key)
    if (typeof found !== 'string')
      throw badArgumentError('the file is an admin key, not a recovery key')
    const fault =
      found === 'missing'
        ? 'the file lacks its line "lineage:"'
        : 'the line "lineage:" is damaged in the file'
    throw badArgumentError(
      `this roster has no recovery key, and ${fault}. Use the whole file, or start this daemon, and run "hearsay fleet rotate-key --recovery-key FILE" when a machine of the fleet has dialled it. ` +
        'If the fleet has no recovery key, and its admin key is lost: "hearsay fleet init --new-key"',
    )
  }
  // Recoveries are ordered by their signers' clocks, and the new one gets a later time than that of its base. So a
  // later recovery that a peer has shown becomes the base: its signer's clock may have been ahead of this daemon's.
  const isLater = ofPeer?.lineage.recoveries && ofPeer.lineage.outranks(base.lineage)
  return { key, base: isLater ? ofPeer : base }
}
