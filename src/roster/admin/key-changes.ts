/**
 * What `fleet recovery-key` and `fleet rotate-key` do in the daemon. The *recovery key* is an offline key that can
 * replace a lost or stolen admin key. Call each function inside `runExclusively`.
 */
import { generateKeyPair } from '@libp2p/crypto/keys'
import type { KeyChangeRequest } from '../../api/requests.ts'
import type { KeyChanged, NamedPeer } from '../../api/roster.ts'
import { HearsayError } from '../../errors.ts'
import { assertRemovalFitsRoster } from '../records/capacity.ts'
import type { RosterFleet } from '../host.ts'
import { describePlan } from './key-views.ts'
import { certify } from '../records/lineage.ts'
import type { Certified } from '../records/lineage.ts'
import { prepareRecovery } from './recovery.ts'
import type { RosterMaintainer } from '../roster-maintainer.ts'
import { KeyText, keyToText, labelOf } from '../records/signed.ts'
import { planSuccessor, signSuccessor, stateAfterSigning } from './successor.ts'

/**
 * A change of the admin key starts over if records arrive while the new key's roster is signed and saved, because that
 * roster would lack them. This bounds the attempts.
 */
const ATTEMPTS_MAX = 5

/** A second call with the same key changes nothing. Throws NO_ADMIN_KEY, BAD_ARGUMENT, ROSTER_FULL. */
export async function setRecoveryKey(
  maintainer: RosterMaintainer,
  publicKey: string,
): Promise<void> {
  const { roster } = maintainer.state!
  const { recoveryKey } = roster
  if (recoveryKey !== undefined && recoveryKey !== publicKey) {
    const message = `the fleet has the recovery key ${labelOf(recoveryKey)}, which nothing can replace. If it is lost or stolen: "hearsay fleet init --new-key", after which every machine must join again`
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  if (!KeyText.safeParse(publicKey).success || publicKey === keyToText(roster.admin))
    throw new HearsayError(
      'BAD_ARGUMENT',
      'a recovery key has 64 hexadecimal digits, and is not the admin key',
    )
  if (recoveryKey === undefined) {
    const key = await maintainer.adminKey()
    assertRemovalFitsRoster(roster)
    await roster.append(key, { type: 'recovery', certificate: await certify(key, publicKey) })
  }
  await maintainer.applyAndSave()
}

/** Throws NO_ADMIN_KEY, UNKNOWN_PEER, BAD_ARGUMENT, BUSY, ROSTER_FULL, STORE_FAILED. */
export async function changeAdminKey(
  maintainer: RosterMaintainer,
  fleet: RosterFleet,
  self: NamedPeer,
  request: KeyChangeRequest,
  shown: ReadonlyMap<string, Certified>,
): Promise<KeyChanged> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const changed = await tryToChangeAdminKey(maintainer, fleet, self, request, shown)
    if (changed !== undefined) return changed
  }
  throw changedMeanwhileError()
}

/** Returns undefined if the current roster has changed while that of the new key was signed and saved. */
async function tryToChangeAdminKey(
  maintainer: RosterMaintainer,
  fleet: RosterFleet,
  self: NamedPeer,
  request: KeyChangeRequest,
  shown: ReadonlyMap<string, Certified>,
): Promise<KeyChanged | undefined> {
  const { files } = maintainer
  const state = maintainer.state!
  const before = state.roster
  const endorser =
    request.recoveryKey === undefined
      ? { key: await maintainer.adminKey(), base: before }
      : await prepareRecovery(before, request.recoveryKey, shown)
  const { size } = before
  const now = Date.now()
  const plan = planSuccessor(state, self, request, now)
  const known = fleet.members.all()
  const described = { adminKeyFile: files.adminKey, ...describePlan(state, plan, known) }
  if (request.dryRun === true) return described
  if ((request.digest ?? described.digest) !== described.digest) throw changedMeanwhileError()
  const key = await generateKeyPair('Ed25519')
  const roster = await signSuccessor(before, plan, endorser, key, now)
  await files.writeSuccessor(stateAfterSigning(state, roster), key)
  // Meanwhile this daemon may have merged records, or adopted the roster of another admin key. An ordinary key change
  // then starts over. One with the recovery key does so only if daemons would now prefer the current roster's key to
  // the new one. Otherwise the thief of the admin key could delay it by sending records.
  const hasChanged = maintainer.state !== state || before.size !== size
  const isOutranked = !roster.lineage.outranks(maintainer.state!.roster.lineage)
  if (request.recoveryKey === undefined ? hasChanged : isOutranked) {
    await files.write(maintainer.state!)
    return undefined
  }
  // The state is derived again, so that what has arrived meanwhile, and is not in the new roster, is reported as lost.
  const latest = stateAfterSigning(maintainer.state!, roster)
  await Promise.all([maintainer.replaceRoster(latest), files.settleAdminKey(roster)])
  return { admin: roster.label, ...described }
}

function changedMeanwhileError(): HearsayError {
  return new HearsayError(
    'BUSY',
    'the roster has changed meanwhile, so the admin key stays: run the command again',
  )
}
