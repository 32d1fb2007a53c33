/** `restore --take-over --recovery-key` on a data directory that has a roster: it undoes a theft, and keeps the data. */
import { generateKeyPair } from '@libp2p/crypto/keys'
import { HearsayError } from '../../errors.ts'
import type { RosterFiles, RosterState } from '../../roster/files/files.ts'
import { describePlan } from '../../roster/admin/key-views.ts'
import { lostChangeViews } from '../../roster/admin/review.ts'
import { recoverInPlace } from '../../roster/admin/take-over.ts'
import type { BackedUpMap } from '../../store/backup-dir.ts'
import { mapPath, readMapMetadata } from '../../store/map-directory.ts'
import { formatTruncatedList } from '../../text/some-of.ts'
import { formatKeyChangePlan, readRecoveryKey } from '../commands/admin-key.ts'
import { mapNameOf } from './manifests.ts'
import type { TakeOver } from './rejoin.ts'

export interface InPlace {
  backup: RosterState
  data: string
  files: RosterFiles
  /** The peer id of the data directory. */
  self: string
  recoveryKey: string
  without: readonly string[]
}

/** Checks everything, and changes nothing. Throws BAD_ARGUMENT, UNKNOWN_PEER, BAD_ROSTER. */
export async function prepareRecoveryInPlace(
  parts: InPlace,
): Promise<Omit<TakeOver, 'lackingMaps'>> {
  const { backup, data, files, self, without } = parts
  const recoveryKey = await readRecoveryKey(parts.recoveryKey)
  const sign = async () => {
    const live = await files.read()
    if (live === undefined) throw new HearsayError('BAD_ARGUMENT', `${data} has no roster`)
    const [key, now] = [await generateKeyPair('Ed25519'), Date.now()]
    const signed = await recoverInPlace(backup, live, { self, recoveryKey, without, key, now })
    return { ...signed, key, now }
  }
  const notes: string[] = []
  const describe = ({ state, plan, now }: Awaited<ReturnType<typeof sign>>): void => {
    const described = describePlan(backup, plan, [])
    const maps = [...state.roster.maps.sizeLimitsByMap.keys()].sort()
    const kept = { ...described.kept, maps }
    notes.push(...formatKeyChangePlan({ ...described, kept, unheard: [] }, now))
    const voided = lostChangeViews(state).map(({ text }) => text)
    if (voided.length > 0)
      notes.push(
        `Void until you accept it with "hearsay fleet review": ${formatTruncatedList(voided)}`,
      )
  }
  const trial = await sign()
  return {
    name: trial.plan.members[0]!.name,
    knowsMembers: true,
    notes,
    async chooseMissingMaps(maps) {
      const missing: BackedUpMap[] = []
      for (const map of maps) {
        // A restore writes this file after the store, so an interrupted run can be repeated.
        const at = mapPath(data, Buffer.from(map.manifest.map, 'hex'))
        if (map.manifest.mapName !== undefined && (await readMapMetadata(at)) === undefined)
          missing.push(map)
      }
      const names = missing.map(({ manifest }) => mapNameOf(manifest))
      notes.push(`Maps from the backup: ${formatTruncatedList(names) || 'none'}`)
      return missing
    },
    rehearse: () => Promise.resolve(describe(trial)),
    async finish() {
      // The daemon may have saved more before it gave up the lock.
      const signed = await sign()
      await files.writeSuccessor(signed.state, signed.key)
      await files.settleAdminKey(signed.state.roster)
      describe(signed)
    },
  }
}
