/** What a daemon says of itself is true. */
import { isConfirmedBy } from '../history.ts'
import type { Event, History, Replica, WriteId } from '../history.ts'
import { findDisorder, positionIn } from '../model.ts'
import {
  acknowledgedBefore,
  findLack,
  isLost,
  latestOfEach,
  readsOf,
  wasKilled,
} from './checker.ts'
import type { Checker } from './checker.ts'

/** A read that says `kept` shows whole writes in their order. */
export const order: Checker = {
  cases: ['Redis', 'HTTP'],
  check(history, report) {
    for (const read of history.of('read')) {
      if (read.order === 'catching-up') continue
      report(read.via, read, findDisorder(read.view))
    }
  },
}

/** Enough peers have a confirmed write and all before it, from then on and after every outage. */
export const confirmations: Checker = {
  cases: ['wait=', 'WAIT', 'after=', 'max-staleness='],
  check(history, report) {
    for (const confirmation of history.of('confirmation')) {
      const { daemon: writer, map, n, count, among, end, via } = confirmation
      const reads = among.map((daemon) => firstReads(history, { daemon, map }, end))
      if (among.length >= count && reads.flat().length === 0) continue
      const lacks = reads.flatMap((ofPeer) => {
        const read = ofPeer.find((one) => findLack(history, one, [{ writer, n }]) !== undefined)
        return read === undefined ? [] : [`${read.daemon} lacks it at ${Math.round(read.start)}`]
      })
      const problem = `confirms write ${n} on ${count} of [${among.join()}]: ${lacks.join(', ')}`
      report(via, confirmation, among.length - lacks.length < count && problem)
    }
    for (const read of history.of('read')) {
      if (read.after !== undefined) report('after=', read, findLack(history, read, [read.after]))
      if (read.isFresh !== true) continue
      const writes = acknowledgedBefore(history, read.map, read.start)
      const isRemoved = (daemon: string): boolean =>
        daemon !== read.daemon &&
        history
          .of('removal', { daemon })
          .some(({ start, end }) => start <= read.end && end >= read.start)
      // Nobody asks a removed daemon, so only those of its writes count that had spread.
      const kept = writes
        .filter(({ writer }) => !isLost(history, writer))
        .flatMap((one) => (isRemoved(one.writer) ? spreadBefore(history, read, one.writer) : one))
      report('max-staleness=', read, findLack(history, read, kept))
    }
  },
}

/** A session never sees its past, wherever it moves. */
export const sessions: Checker = {
  cases: ['session'],
  check(history, report) {
    for (const read of history.of('read'))
      if (read.seenBefore?.length) report('session', read, findLack(history, read, read.seenBefore))
  },
}

/** After a yes, each daemon that it covers has what they had all acknowledged before the question. */
export const converged: Checker = {
  cases: ['peers', 'fleet', 'leaves'],
  check(history, report) {
    for (const yes of history.of('converged')) {
      const { map, covers, start, end, scope } = yes
      const all = acknowledgedBefore(history, map, start)
      const writes = all.filter(({ writer }) => covers.includes(writer))
      for (const read of covers.flatMap((daemon) => firstReads(history, { daemon, map }, end))) {
        if (wasKilled(history, read.daemon, start, read.end)) continue
        const lack = findLack(history, read, writes)
        report(scope, yes, lack && `says yes of ${covers.join()}, but ${read.daemon} ${lack}`)
      }
    }
  },
}

/**
 * A replica that is not `syncing` has all that one of its peers had when it joined. If it says
 * `complete`, a peer has confirmed that since its start. Without a way to a peer it stops saying so.
 * A key that is missing was deleted or never written, as of the time that the replica gives.
 */
export const completeness: Checker = {
  cases: ['complete', 'complete-as-of', 'isolated', 'undeleted key'],
  check(history, report) {
    const joins = history.of('outage', { cause: 'join' })
    const founders = joins.filter((one, at) => at === 0 || one.isFounder).map((one) => one.daemon)
    for (const read of history.of('read')) {
      const { daemon, map, completeness: claim } = read
      if (claim === undefined) continue
      if (claim.state === 'syncing') {
        const wasReady = readsOf(history, read).some((one) => one.end < read.start && isReady(one))
        report('syncing', read, wasReady && !founders.includes(daemon) && 'syncs a second time')
        continue
      }
      const starts = history
        .of('outage', { daemon })
        .filter(({ cause, end }) => cause !== 'pause' && end <= read.start)
      const since = starts.at(claim.state === 'complete' ? -1 : 0)?.start ?? 0
      // A daemon that joins later has copied one of these.
      const peers = [...new Set(history.of('write', { map }).map((one) => one.daemon))].filter(
        (peer) => peer !== daemon && !joins.some((one) => one.daemon === peer && one.end > since),
      )
      if (peers.length === 0) continue
      const lackOf = (peer: string) => findLack(history, read, durableOn(history, peer, map, since))
      const isFalse = peers.every((peer) => lackOf(peer) !== undefined)
      const problem = isFalse && `says ${claim.state}, but ${peers.map(lackOf).join(', and ')}`
      report(claim.state, read, problem)
    }
    for (const { daemons, hasPeers, start, end } of history.of('isolation')) {
      if (hasPeers === true) continue
      for (const daemon of daemons) {
        const reads = readsOf(history, { daemon, map: 'default' })
        const last = reads.findLast((one) => isReady(one) && one.start > start && one.end < end)
        if (last === undefined) continue
        const claim = last.completeness!
        const isTrue = claim.state === 'complete-as-of' && claim.asOf <= start
        report('isolated', last, !isTrue && `is cut off, but says ${JSON.stringify(claim)}`)
      }
    }
    for (const { map, key, end } of history.of('undeleted')) {
      for (const lookup of history.of('lookup', { map, key })) {
        const { completeness: claim, value, start } = lookup
        if (claim.state === 'syncing') continue
        if ((claim.state === 'complete-as-of' ? claim.asOf : start) < end) continue
        const problem = `says ${claim.state}, but lacks the key "${key}", which nobody deleted`
        report('undeleted key', lookup, value === undefined && problem)
      }
    }
  },
}

/** Nothing is lost or damaged, so no daemon may say so. */
export const alarms: Checker = {
  cases: ['log', 'status'],
  check(history, report) {
    for (const event of history.of('alarms'))
      report(event.source, event, event.alarms.length > 0 && `reports ${event.alarms.join(', ')}`)
  },
}

function isReady({ completeness }: Event<'read'>): boolean {
  return completeness !== undefined && completeness.state !== 'syncing'
}

/** The reads that can refute a claim: the first after it, and those around each later outage. */
function firstReads(history: History, replica: Replica, since: number): Event<'read'>[] {
  const reads = readsOf(history, replica).filter(({ start }) => start >= since)
  const outages = history.of('outage', { daemon: replica.daemon })
  return reads.filter((read, i) => {
    const before = reads[i - 1]
    return !before || outages.some(({ start, end }) => start <= read.end && end >= before.start)
  })
}

/** The latest write of a writer that another daemon had shown before a read, and still has. */
function spreadBefore(history: History, read: Event<'read'>, writer: string): WriteId[] {
  const shown = history
    .of('read', { map: read.map, order: 'kept' })
    .filter(({ daemon, end }) => daemon !== writer && end <= read.start && !isLost(history, daemon))
    .filter(({ daemon, start }) => !wasKilled(history, daemon, start, read.end))
  const writes = shown.map(({ view }) => ({ writer, n: positionIn(view, writer) }))
  return latestOfEach(writes.filter(({ n }) => n > 0))
}

/** The writes that a daemon had acknowledged or confirmed before a moment. */
function durableOn(history: History, daemon: string, map: string, moment: number): WriteId[] {
  const confirmed = history
    .of('confirmation', { map })
    .filter((one) => one.end <= moment && isConfirmedBy(one, daemon))
  const own = acknowledgedBefore(history, map, moment).filter(({ writer }) => writer === daemon)
  return [...own, ...latestOfEach(confirmed.map(({ daemon: writer, n }) => ({ writer, n })))]
}
