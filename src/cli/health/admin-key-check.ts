/** The check of the admin key: do all obey the current one, and has a change of it lost anything? Only in a fleet that has a roster. */
import type { RosterSummary } from '../../api/roster.ts'
import {
  describeLosses,
  describeRefusal,
  formatPeerNames,
  LACKS_LINEAGE,
  RECOVERY_KEY_ADVICE,
} from '../../text/roster.ts'
import type { Check } from './check.ts'

/** `fleet review` lists all refusals. */
const REFUSALS_SHOWN = 3

/** The refused devices, and the leaves that may have lost changes to report. */
function describeUnknowns({ refused = [], unheard }: RosterSummary): string[] {
  const texts = refused.slice(-REFUSALS_SHOWN).map(describeRefusal)
  if (unheard === undefined) return texts
  return [
    ...texts,
    `Not connected since the recovery or take-over, so it is unknown whether they know of lost changes: ${formatPeerNames(unheard)}.`,
  ]
}

export const adminKeyCheck: Check = {
  name: 'admin key',
  problem({ roster }) {
    const { isLeaf, withOtherRoster, hasRivalRecoveryKey } = roster!
    if (isLeaf === true) {
      return (
        withOtherRoster &&
        `This leaf obeys another admin key than its member ${formatPeerNames(withOtherRoster)}, so no change of the roster passes between them. "hearsay doctor" on a member says what to do.`
      )
    }
    const { laterKeyOn, laterKeySigner, recoveryKey } = roster!
    const recovery =
      '"hearsay fleet rotate-key --recovery-key FILE", also if you have run it before' +
      (recoveryKey === undefined
        ? '. Without a recovery key: "hearsay fleet init --new-key", after which every machine must join again'
        : '')
    // A recovery here would leave out the machines that only the later roster lists.
    const whyNotAdopted =
      laterKeySigner === undefined
        ? 'its roster does not list this member. If that machine has replaced your hub, change no key here: "hearsay fleet review" there lets this member in, unless you have removed it'
        : `the removed ${laterKeySigner} has signed it`
    const texts = [
      ...describeLosses(roster!),
      roster!.hasOldAdminKey === true &&
        'The admin key was changed on another machine, so admin.key here is void. If you did that, copy the new one here, or delete this one. If not, the key is stolen: "hearsay fleet rotate-key --recovery-key FILE".',
      laterKeyOn !== undefined &&
        `${laterKeyOn} obeys a later admin key, which this member cannot adopt: ${whyNotAdopted}. If this hub was restored, restore it again with the current --admin-key. Otherwise, or if that key is lost or stolen: ${recovery}.`,
      hasRivalRecoveryKey === true &&
        `The admin key has named a second recovery key, and each daemon trusts the first that it has heard of: this one ${roster!.recoveryKey}. If the admin key is stolen: "hearsay fleet rotate-key --recovery-key FILE".`,
    ]
    const problems = texts.filter(Boolean)
    // A problem hides the note, which may be needed to decide it.
    return problems.length === 0 ? undefined : [...problems, ...describeUnknowns(roster!)].join(' ')
  },
  note({ roster }) {
    const { isLeaf, pending, nearlyFull, lacksLineage } = roster!
    if (isLeaf === true) return undefined
    const old = pending.filter(({ oldKey }) => oldKey)
    const texts = [
      ...describeUnknowns(roster!),
      lacksLineage === true && `${LACKS_LINEAGE}.`,
      old.length > 0 &&
        `An old admin key is still obeyed by ${formatPeerNames(old)}. A member adopts the new one when it next connects.`,
      nearlyFull === true &&
        'The history of the roster nears the size at which invitations end. "hearsay fleet rotate-key" begins one without history, and no machine needs a visit.',
    ]
    return texts.filter(Boolean).join(' ') || undefined
  },
  fine({ roster }) {
    const { admin, recoveryKey, isLeaf } = roster!
    if (recoveryKey !== undefined) return `${admin}, with the recovery key ${recoveryKey}`
    return isLeaf === true ? admin : `${admin}; ${RECOVERY_KEY_ADVICE}`
  },
}
