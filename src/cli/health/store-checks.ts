/** Checks of the store and its disk. */
import { byRule } from './check.ts'
import type { Check } from './check.ts'
import {
  formatByteSize,
  formatCount,
  formatInstant,
  formatTimeSpan,
} from '../../text/quantities.ts'

export const store: Check = {
  name: 'store',
  problem: byRule('store-failing', (_, { store: { failing, commitMs = 0 }, dataDir }) => {
    if (failing !== undefined) {
      return (
        `The store has failed: ${failing}. Writes are refused; reads still work. Check the disk of ${dataDir} ` +
        '(full? read-only? broken?). No restart is needed: the daemon retries at least every 30 seconds.'
      )
    }
    return (
      `The disk of ${dataDir} has been writing for ${formatTimeSpan(commitMs)}, and all writes wait for it. Check the disk ` +
      '(dmesg, iostat -x 1): is it overloaded or broken?'
    )
  }),
  fine: ({ store: { sizeBytes }, dataDir }) => `works, ${formatByteSize(sizeBytes)} in ${dataDir}`,
}

/** Reported until the loss is repaired, and after that for a while, because the damage had a cause. */
export const damage: Check = {
  name: 'damage',
  problem: byRule('store-damaged', ({ loss }, { dataDir, store: { failing } }, now) => {
    if (loss === undefined) return undefined
    const items = loss.items ?? 0
    const lost = items === 0 ? 'Records' : formatCount(items, 'value')
    if (failing !== undefined)
      return `${lost} of the store were damaged when it was read, ${formatInstant(loss.at, now)}. Nothing can be repaired while the store takes no writes. Check the disk.`
    const state = loss.madeUp
      ? 'No connected peer has more to send back.'
      : 'Peers are sending back what they have; until then, missing keys are not deleted.'
    return (
      `${lost} of the store were damaged when it was read, ${formatInstant(loss.at, now)}. ${state} Changes made here that no ` +
      `peer had received are lost. Check the disk. The damaged store is kept in ${dataDir}/store.damaged.`
    )
  }),
  fine: () => 'the store was intact when the daemon read it',
}

/** Damage that was found while the whole map was in memory. Even if it was repaired, the disk may cause more. */
export const storeCheck: Check = {
  name: 'store check',
  problem: byRule('store-damaged', ({ failedCheck: check }, { dataDir }, now) => {
    if (check === undefined) return undefined
    const found = `The store was damaged, ${formatInstant(check.at, now)}`
    if (check.rewritten) {
      return (
        `${found}. The daemon has written it again from memory, and nothing is lost. The damaged store is kept in ${dataDir}/store.damaged. ` +
        'Check the disk.'
      )
    }
    return (
      `${found}, and could not be written again: ${check.failure ?? 'no reason given'}. Everything is still in memory. Correct the ` +
      'cause, and run "hearsay verify" before you restart hearsayd.'
    )
  }),
  fine: ({ store: { check }, startedAt }) =>
    `intact when last checked, ${new Date(check?.at ?? startedAt).toISOString()}`,
}

export const rollback: Check = {
  name: 'rollback',
  problem: byRule('rolled-back', (rolledBack, _, now) => {
    return (
      `The store was an old copy: ${formatCount(rolledBack.dots, 'change')} that this daemon had made came back from ` +
      `peers, ${formatInstant(rolledBack.at, now)}. If you restored a backup, nothing has to be done. If not, check the disk: ` +
      'changes that no peer had received are lost.'
    )
  }),
  fine: () => 'no sign that this is an old copy of the data',
}

/** A daemon leaves itself more than this, so another program has taken the rest. */
const DELETES_BYTES_MIN = 1024 * 1024

export const space: Check = {
  name: 'disk space',
  problem({ store: { freeBytes, freeInodes, roomBytes, failing }, memory, dataDir }) {
    if (memory.boundBy !== 'disk' && roomBytes !== 0) return undefined
    if (freeInodes !== undefined && freeBytes >= DELETES_BYTES_MIN)
      return `The disk of ${dataDir} is nearly full: it has only ${formatCount(freeInodes, 'free inode')}. Writes that make a map larger are refused, or will be soon, and new values of peers are skipped. Delete other files (df -i), or keys.`
    if (failing !== undefined || freeBytes < DELETES_BYTES_MIN)
      return `Only ${formatByteSize(freeBytes)} are free for ${dataDir}, so that deletes can fail too. Delete other data (df -h), or use a larger disk.`
    return (
      `The disk of ${dataDir} is nearly full: the ${formatByteSize(freeBytes)} that are free are kept for deletes and compaction. ` +
      'Writes that make a map larger are refused, or will be soon, and new values of peers are skipped. Delete keys or other data (df -h), or use a larger disk.'
    )
  },
  fine: ({ store: { freeBytes, roomBytes } }) =>
    `${formatByteSize(freeBytes)} free${roomBytes === undefined ? '' : `, of which the maps may take ${formatByteSize(Math.min(roomBytes, freeBytes))} more`}`,
}
