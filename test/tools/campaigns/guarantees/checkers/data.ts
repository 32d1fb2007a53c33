/** The guarantees of the README about data. */
import type { History, WriteId } from '../history.ts'
import { findDeleted, findDisorder, positionIn, writersIn } from '../model.ts'
import { acknowledgedBefore, findLack, isLost, lastSent, readsOf, wasKilled } from './checker.ts'
import type { Checker } from './checker.ts'

/** A running daemon serves every request, with or without a network. */
export const availability: Checker = {
  cases: ['write without a network'],
  check(history, report) {
    for (const error of history.of('error')) {
      const outages = history.of('outage', { daemon: error.daemon })
      const isDown = outages.some(({ start, end }) => start <= error.end && end >= error.start)
      report('failed request', error, !isDown && `runs, but fails: ${error.message}`)
    }
    for (const { daemons, start, end } of history.of('isolation')) {
      for (const write of daemons.flatMap((daemon) => history.of('write', { daemon }))) {
        if (write.start < start || write.end >= end) continue
        report('write without a network', write, !write.isAcknowledged && 'rejects a write')
      }
    }
  },
}

/** A daemon shows every write that it has acknowledged, also after a crash. */
export const durability: Checker = {
  cases: ['own write', 'own write after a kill'],
  check(history, report) {
    for (const read of history.of('read')) {
      const { daemon, map } = read
      const writes = history.of('write', { daemon, map })
      const last = writes.findLast(({ isAcknowledged, end }) => isAcknowledged && end <= read.start)
      if (last === undefined) continue
      const isAfterKill = wasKilled(history, daemon, last.start, read.end)
      const lack = findLack(history, read, [{ writer: daemon, n: last.n }])
      report(isAfterKill ? 'own write after a kill' : 'own write', read, lack)
    }
  },
}

/** All replicas end with the same data: every acknowledged write, and none that was not sent. */
export const convergence: Checker = {
  cases: ['final export', 'final writes'],
  check(history, report) {
    for (const final of history.of('final')) {
      const { map, view, exported, bulk } = final
      const first = history.of('final', { map })[0]!
      const differing =
        exported.find((line, at) => line !== first.exported[at]) ?? first.exported[exported.length]
      if (first !== final)
        report('final export', final, differing && `differs from ${first.daemon} in ${differing}`)
      report('final writes', final, findDisorder(view))
      for (const { writer, n } of surviving(history, map)) {
        const at = positionIn(view, writer)
        const isRight = at >= n && at <= lastSent(history, { daemon: writer, map }, Infinity)
        report('final writes', final, !isRight && `ends at write ${at} of ${writer}, not at ${n}`)
      }
      for (const { prefix, keys } of history.of('bulk', { map }).slice(-1))
        report('final writes', final, bulk[prefix] !== keys && `has ${bulk[prefix]} of ${prefix}`)
    }
  },
}

/** The acknowledged writes. Of a daemon whose disk is lost, those that a daemon with a disk has shown. */
function surviving(history: History, map: string): WriteId[] {
  const reads = history.of('read', { map }).filter(({ daemon }) => !isLost(history, daemon))
  return acknowledgedBefore(history, map, Infinity).map(({ writer, n }) => {
    if (!isLost(history, writer)) return { writer, n }
    return { writer, n: reads.reduce((n, { view }) => Math.max(n, positionIn(view, writer)), 0) }
  })
}

/** No write comes from a stranger, or crosses a cut. */
export const isolation: Checker = {
  cases: ['read beside a cut'],
  check(history, report) {
    for (const read of history.of('read')) {
      const { daemon, map, view } = read
      const writers = writersIn(view)
      const stranger = writers.find((one) => history.of('write', { daemon: one, map }).length === 0)
      report('writers', read, stranger && `shows a write of the stranger ${stranger}`)
      for (const { daemons, start, end } of history.of('isolation')) {
        if (read.start < start || read.end > end) continue
        const heard = writers.find(
          (writer) =>
            daemons.includes(writer) !== daemons.includes(daemon) &&
            positionIn(view, writer) > lastSent(history, { daemon: writer, map }, start),
        )
        report('read beside a cut', read, heard && `shows a write of ${heard} from across the cut`)
      }
    }
  },
}

/** Concurrent writes merge by the rule of their data type. */
export const merging: Checker = {
  cases: ['final race'],
  check(history, report) {
    for (const final of history.of('final')) {
      for (const { key, expected } of history.of('race', { map: final.map })) {
        const found = final.races[key]
        report(
          'final race',
          final,
          found !== expected && `has "${found}" in ${key}, not "${expected}"`,
        )
      }
    }
  },
}

/** A value that a replica has shown as deleted never comes back, and none is left at the end. */
export const deletes: Checker = {
  cases: ['later read', 'final keys'],
  check(history, report) {
    for (const read of history.of('read')) {
      const earlier = readsOf(history, read).findLast(
        ({ order, end }) => order === 'kept' && end < read.start,
      )
      if (earlier === undefined || wasKilled(history, read.daemon, earlier.start, read.end))
        continue
      for (const writer of writersIn(earlier.view))
        report('later read', read, findDeleted(read.view, writer, positionIn(earlier.view, writer)))
    }
    for (const final of history.of('final')) {
      for (const { prefix } of history.of('bulk', { map: final.map }).slice(0, -1)) {
        const left = final.bulk[prefix]
        report('final keys', final, left !== 0 && `has ${left} deleted keys of ${prefix}`)
      }
    }
  },
}
