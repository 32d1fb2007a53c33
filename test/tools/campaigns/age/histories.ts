/** What three kinds of fleet have written after some days. After one day each has the same live data as after years. */
import { randomBytes } from 'node:crypto'
import { generateKeyPair, generateKeyPairFromSeed } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import * as types from '../../../../src/core/data-types/index.ts'
import type { WriteTransaction } from '../../../../src/core/data-types/index.ts'
import { RosterFiles } from '../../../../src/roster/files/files.ts'
import {
  planSuccessor,
  signSuccessor,
  stateAfterSigning,
} from '../../../../src/roster/admin/successor.ts'
import { bytes } from '../../../harness/daemons.ts'
import { DAY_MS } from '../../../harness/history.ts'
import type { History, Run } from '../../../harness/history.ts'
import type { Seeded } from '../../../harness/seeded.ts'

const PODS = 10
const STARTS_A_DAY = 70
const BUSY_KEYS = 500
const BUSY_WRITES_A_DAY = 2_000 * 86_400
const DEVICES_IN_SERVICE = 20
const DEVICES_A_DAY = 3_000 / 1_825

/** Each returns the value of the counter `visits`. `members`: the hashes of the peer ids that write for all those years. */
export type Writes = (history: History, days: number, members: readonly string[]) => number

const put = (txn: WriteTransaction, key: string, value: string, until = 0): void =>
  types.makeSetStringCommand(key, bytes(value), until)(txn)

/** One use of each data type. Every fleet has these keys, and the campaign's commands use them. */
function useEveryType(history: History, run: Run, slot: number): void {
  history.write(run, (txn) => {
    types.increment(txn, 'visits', 1n)
    types.incrementFloat(txn, 'energy', '0.25')
    types.increment(txn, 'stats', 1n, 'requests')
    types.setField(txn, 'stats', 'latest', bytes(`pod ${slot}`))
    types.addMember(txn, 'online', `pod ${slot}`)
    types.incrementScore(txn, 'scores', 'anna', 1)
    types.setScore(txn, 'scores', `pod ${slot}`, slot)
    types.pushElements(txn, 'feed', 'left', [bytes('an entry')])
    types.makeTrimListCommand('feed', 0, 9)(txn)
    put(txn, 'greeting', 'hello')
  })
}

/** Ten sidecars are replaced daily. A killed one leaves its lease, and increments without a timestamp. */
export const kubernetes: Writes = (history, days, members) => {
  const leases: string[] = []
  let runs = members.map((peer) => history.start(peer))
  for (let day = 0; day < days; day++) {
    if (day % 30 === 29) runs = members.map((peer) => history.start(peer))
    // This stands for the garbage collection of the expired leases.
    history.write(runs[0]!, (txn) => leases.splice(0).map((key) => types.removeKey(txn, key)))
    for (let slot = 0; slot < PODS; slot++) {
      history.wall += DAY_MS / PODS
      const pod = history.start()
      const lease = `leases/${day}-${slot}`
      const isKilled = history.random.chance(0.5)
      pod.clockInDoubt = isKilled && history.random.chance(0.1)
      history.write(pod, (txn) => put(txn, lease, 'ready', history.wall + 30_000))
      useEveryType(history, pod, slot)
      if (isKilled) leases.push(lease)
      else history.write(pod, (txn) => types.removeKey(txn, lease))
    }
  }
  return days * PODS
}

/** The own map of a device, which counts at each start. Only its latest starts use every type. */
export const meteredDevice: Writes = (history, days, [device]) => {
  const starts = days * STARTS_A_DAY
  for (let start = 0; start < starts; start++) {
    history.wall += DAY_MS / STARTS_A_DAY
    const run = history.start(device)
    // Giving timestamps reads all shards, so only the last days take that path.
    const isLate = starts - start <= 3 * STARTS_A_DAY
    run.clockInDoubt = isLate
    if (starts - start <= PODS) useEveryType(history, run, starts - start - 1)
    else history.write(run, (txn) => types.increment(txn, 'visits', 1n))
    if (isLate) history.trustClock(run, 'visits')
  }
  return starts
}

/** Three members overwrite a fixed set of keys 2,000 times a second, and restart monthly. */
export const busy: Writes = (history, days, members) => {
  let visits = 0
  for (let day = 0; day < days; day += 30) {
    const length = Math.min(30, days - day)
    history.wall += length * DAY_MS
    for (const [index, peer] of members.entries()) {
      const run = history.start(peer)
      // A fleet of one day is compared as it was after its first minutes.
      history.skipWrites(run, days === 1 ? 100_000 : (length * BUSY_WRITES_A_DAY) / members.length)
      for (let slot = 0; slot < PODS; slot++, visits++) useEveryType(history, run, slot)
      history.write(run, (txn) => {
        for (let key = index; key < BUSY_KEYS; key += members.length)
          put(txn, `keys/${key}`, 'busy')
      })
    }
  }
  return visits
}

/** Signs the devices of these days into the roster of a stopped hub. Twenty are in service, and the admin key changes yearly. */
export async function replaceDevices(data: string, days: number, random: Seeded): Promise<void> {
  const files = new RosterFiles(data)
  let state = (await files.read())!
  let key = await files.readAdminKey(state.roster)
  const hub = state.roster.members()[0]!
  const inService: { peer: string; name: string }[] = []
  const at = Date.now() - DAY_MS
  const count = DEVICES_IN_SERVICE + Math.floor((days - 1) * DEVICES_A_DAY)
  for (let device = 0; device < count; device++) {
    const { roster } = state
    const identity = await generateKeyPairFromSeed('Ed25519', random.bytes(32))
    const [peer, name] = [peerIdFromPrivateKey(identity).toString(), `pump-${device}`]
    const ticket = randomBytes(8).toString('hex')
    const invite = { ticket, name, uses: 1, expiresAt: at, forListed: false, inviter: hub.peer }
    await roster.append(key, { type: 'inviteLeaf', ...invite })
    await roster.append(key, { type: 'leaf', peer, name, ticket })
    if (inService.push({ peer, name }) > DEVICES_IN_SERVICE)
      await roster.append(key, { type: 'remove', ...inService.shift()!, at })
    // The fleet is measured shortly before its next change of the key, when its roster is largest.
    const left = count - device
    if (left % Math.round(365 * DEVICES_A_DAY) !== 0) continue
    const next = await generateKeyPair('Ed25519')
    const plan = planSuccessor(state, hub, {}, at)
    state = stateAfterSigning(
      state,
      await signSuccessor(roster, plan, { key, base: roster }, next, at),
    )
    await files.writeSuccessor(state, next)
    await files.settleAdminKey(state.roster)
    key = next
  }
  await files.write(state)
}
