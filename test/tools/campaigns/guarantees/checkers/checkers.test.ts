/** Each checker accepts a right history and the exceptions of the manual, and rejects a wrong one. */
import assert from 'node:assert/strict'
import { alarmsInLog } from '../alarms.ts'
import { History } from '../history.ts'
import type { EventType, FieldsOf, KeyStates, OutageCause, Tool } from '../history.ts'
import { entryOf, WINDOW, windowAt } from '../model.ts'
import type { View } from '../model.ts'
import { check, hasPassed } from './all.ts'
import type { CheckerName } from './all.ts'

const map = 'default'
const COMPLETE = { completeness: { state: 'complete' } } as const

const entries = (...numbers: number[]): string[] => numbers.map((n) => entryOf('a', n))
/** After the writes 1 to `n` of the daemon `a`. */
const at = (n: number): View => ({ places: { data: entries(...windowAt(n)) } })

describe('the consistency check of a recorded cluster history', () => {
  let history: History
  let time: number
  beforeEach(() => {
    history = new History()
    time = 0
  })

  /** Each event begins after the one before, and lasts for so many further ones. */
  function add<T extends EventType>(type: T, fields: FieldsOf<T>, spans = 0): void {
    time += 10
    history.add(type, fields, time, time + 1 + 11 * spans)
  }
  const write = (n: number, isAcknowledged = true) =>
    add('write', { daemon: 'a', map, n, isAcknowledged })
  const read = (daemon: string, view: View, more: Partial<FieldsOf<'read'>> = {}) =>
    add('read', { daemon, map, via: 'HTTP', order: 'kept', view, ...more })
  const outage = (daemon: string, cause: OutageCause, spans = 0) =>
    add('outage', { daemon, cause }, spans)
  const confirm = (n: number, count: number, ...among: string[]) =>
    add('confirmation', { daemon: 'a', map, via: 'WAIT', n, count, among })
  const final = (view: View, more: Partial<FieldsOf<'final'>> = {}) =>
    add('final', {
      daemon: 'b',
      map,
      view,
      watched: view,
      exported: ['j 1', 'k 2'],
      races: {},
      bulk: {},
      ...more,
    })

  /** The history so far is right, and has one violation after `wrong`. */
  function finds(checker: CheckerName, message: RegExp, wrong: () => void): void {
    const violations = (): string[] =>
      check(history).find(({ name }) => name === checker)!.violations
    assert.deepEqual(violations(), [])
    wrong()
    assert.equal(violations().length, 1, violations().join('\n'))
    assert.match(violations()[0]!, message)
  }

  it('reports a guarantee as passed only if the history exercises that guarantee', () => {
    assert.deepEqual(check(history).filter(hasPassed), [])
    read('b', at(1))
    assert.deepEqual(check(history).filter(hasPassed), [])
    read('b', at(1), { via: 'Redis' })
    assert.deepEqual(
      check(history)
        .filter(hasPassed)
        .map(({ name }) => name),
      ['order'],
    )
  })

  it('flags an error response, unless the daemon that returned it had an outage', () => {
    outage('a', 'kill', 2)
    add('error', { daemon: 'a', map, message: 'closed' })
    finds('availability', /b .*closed/, () => add('error', { daemon: 'b', map, message: 'closed' }))
  })

  it('flags a daemon that rejects a write while partitioned', () => {
    add('isolation', { daemons: ['a'] }, 2)
    write(1)
    finds('availability', /rejects a write/, () => write(2, false))
  })

  it('flags an acknowledged write that is lost in a crash, but not an unacknowledged one', () => {
    write(1)
    write(2, false)
    outage('a', 'kill')
    read('a', at(1))
    finds('durability', /after a kill.*lacks a:1/, () => read('a', at(0)))
  })

  const DISORDERS: Record<string, View> = {
    'a partly applied write': { places: { data: entries(1), pointer: entries(1, 2) } },
    'a gap in the sequence of writes': { places: { data: entries(1, 3) } },
    'a transaction applied without its delete': {
      places: { data: entries(1, ...windowAt(WINDOW + 1)) },
    },
    'list elements in the wrong order': { places: { list: entries(2, 1) } },
    'a transaction applied without its counter increment': { ...at(WINDOW), counter: 0 },
  }
  for (const [name, view] of Object.entries(DISORDERS)) {
    it(`flags a read that shows ${name}, unless the replica says it is still catching up`, () => {
      read('b', view, { order: 'catching-up' })
      finds('order', /b \(default\) (shows|counts)/, () => read('b', view))
    })
  }

  for (const [name, message, wrong] of [
    ['a lost write', /ends at write 0/, () => final(at(0))],
    ['a value that no client wrote', /ends at write 3/, () => final(at(3))],
    ['a key that differs', /differs from b in k/, () => final(at(1), { exported: ['j 1', 'k 3'] })],
    [
      'a key that one replica lacks',
      /differs from b in k/,
      () => final(at(1), { exported: ['j 1'] }),
    ],
    [
      'keys in another order',
      /differs from b in k/,
      () => final(at(1), { exported: ['k 2', 'j 1'] }),
    ],
  ] as const) {
    it(`flags a final state with ${name}`, () => {
      write(1)
      write(2, false)
      final(at(1))
      final(at(2))
      finds('convergence', message, wrong)
    })
  }

  it('flags the loss of a write whose disk is gone only if a surviving daemon has shown that write', () => {
    for (const n of [1, 2, 3]) write(n)
    read('a', at(3))
    read('c', at(2))
    add('loss', { daemon: 'a' })
    final(at(2))
    finds('convergence', /ends at write 1 of a, not at 2/, () => final(at(1)))
  })

  it('flags a write of a daemon that is not in the fleet', () => {
    read('b', at(0))
    finds('isolation', /stranger a/, () => read('b', at(1)))
  })

  it('flags a write that crosses a cut, unless it was sent before', () => {
    write(1)
    add('isolation', { daemons: ['a', 'c'], hasPeers: true }, 4)
    write(2)
    read('b', at(1))
    read('c', at(2))
    finds('isolation', /b .*of a from across/, () => read('b', at(2)))
  })

  it('flags a replica that has lost one of two concurrent values of a key', () => {
    add('race', { map, key: 'k', expected: 'a b' })
    final(at(0), { races: { k: 'a b' } })
    finds('merging', /has "b" in k/, () => final(at(0), { races: { k: 'b' } }))
  })

  it('flags a deleted value that reappears after a clean restart, but not after a crash', () => {
    read('b', at(WINDOW + 2))
    outage('b', 'kill')
    read('b', at(WINDOW + 1))
    outage('b', 'stop')
    finds('deletes', /deleted a:1 /, () => read('b', at(WINDOW)))
  })

  it('flags deleted keys that still exist at the end of the run', () => {
    for (const prefix of ['old', 'new']) add('bulk', { map, prefix, keys: 5 })
    final(at(0), { bulk: { old: 0, new: 5 } })
    finds('deletes', /2 deleted keys/, () => final(at(0), { bulk: { old: 2, new: 5 } }))
  })

  it('flags a peer that acknowledges a write and then loses that write in a crash', () => {
    confirm(2, 1, 'b', 'c')
    read('c', at(0))
    read('b', at(2))
    outage('b', 'kill')
    finds('confirmations', /b lacks it/, () => read('b', at(1)))
  })

  it('flags a peer that acknowledged a write but lacks an earlier value that was never deleted', () => {
    write(WINDOW + 1)
    confirm(3, 2, 'b', 'c')
    read('b', { places: { data: entries(2, 3) } }, { order: 'catching-up' })
    finds('confirmations', /c lacks it/, () =>
      read('c', { places: { data: entries(1, 3) } }, { order: 'catching-up' }),
    )
  })

  it('flags a session that sees less than before', () => {
    const seenBefore = [{ writer: 'a', n: 2 }]
    read('b', at(3), { seenBefore })
    finds('sessions', /lacks a:2/, () => read('c', at(1), { seenBefore }))
  })

  for (const bound of [{ after: { writer: 'a', n: 2 } }, { isFresh: true }]) {
    it(`flags a stale response to a read that asked for ${'after' in bound ? 'read-your-writes consistency' : 'fresh data'}`, () => {
      write(2)
      read('b', at(1))
      read('b', at(2), bound)
      finds('confirmations', /lacks a:2/, () => read('c', at(1), bound))
    })
  }

  it('expects of a fresh read those writes of a removed member that had spread, and no others', () => {
    write(2)
    read('b', at(2))
    add('removal', { daemon: 'a' }, 9)
    write(3)
    read('a', at(3))
    read('b', at(2), { isFresh: true })
    finds('confirmations', /lacks a:2/, () => read('c', at(1), { isFresh: true }))
  })

  it('flags a daemon that was reported as converged but lacks a write from before that request', () => {
    write(1)
    add('converged', { daemon: 'a', map, scope: 'peers', covers: ['a', 'b', 'c'] }, 1)
    write(2)
    read('reader', at(0))
    read('b', at(1))
    finds('converged', /but c lacks a:1/, () => read('c', at(0)))
  })

  it('flags a new daemon that claims to be fully synced but lacks a write from before it joined', () => {
    write(2)
    outage('b', 'join')
    read('b', at(1), { completeness: { state: 'syncing' } })
    finds('completeness', /says complete, but lacks a:2/, () => read('b', at(1), COMPLETE))
  })

  it('flags a daemon that is syncing again, unless it has bootstrapped the fleet', () => {
    const syncAgain = (daemon: string, isFounder: boolean): void => {
      add('outage', { daemon, cause: 'join', isFounder })
      read(daemon, at(0), COMPLETE)
      read(daemon, at(0), { completeness: { state: 'syncing' } })
    }
    syncAgain('a', false)
    syncAgain('b', true)
    finds('completeness', /c .*syncs a second time/, () => syncAgain('c', false))
  })

  it('flags a restarted daemon that lacks writes and claims to be up to date, but not one that admits staleness', () => {
    write(1)
    outage('b', 'join')
    write(2)
    read('b', at(1), COMPLETE)
    outage('b', 'stop')
    read('b', at(1), { completeness: { state: 'complete-as-of', asOf: 0 } })
    finds('completeness', /lacks a:2/, () => read('b', at(1), COMPLETE))
  })

  for (const claim of [COMPLETE.completeness, { state: 'complete-as-of', asOf: 99 } as const]) {
    it(`flags a replica that says ${claim.state} and lacks a confirmed key that nobody deleted`, () => {
      const lookUp = (completeness: FieldsOf<'lookup'>['completeness'], value?: string) =>
        add('lookup', { daemon: 'c', map, key: 'k', value, completeness })
      lookUp(COMPLETE.completeness)
      add('undeleted', { map, key: 'k' })
      lookUp({ state: 'syncing' })
      lookUp({ state: 'complete-as-of', asOf: 0 })
      lookUp(claim, 'old')
      finds('completeness', /c .*lacks the key "k"/, () => lookUp(claim))
    })
  }

  it('flags a fully synced daemon that goes back to its initial sync', () => {
    read('b', at(0), COMPLETE)
    finds('completeness', /second time/, () =>
      read('b', at(0), { completeness: { state: 'syncing' } }),
    )
  })

  it('flags a read-only leaf node that claims to be up to date while its upstream member is partitioned', () => {
    add('isolation', { daemons: ['b', 'reader'] }, 3)
    read('b', at(0), COMPLETE)
    read('b', at(0), { completeness: { state: 'complete-as-of', asOf: 0 } })
    finds('completeness', /reader .*cut off/, () => read('reader', at(0), COMPLETE))
  })

  it('flags a watch stream that marks a consistent point in the middle of an atomic write', () => {
    const checkpoint = (view: View) => add('checkpoint', { daemon: 'b', map, view, puts: [] })
    checkpoint(at(2))
    finds('watches', /its data has \[1\]/, () => checkpoint(DISORDERS['a partly applied write']!))
  })

  it("flags a watch that reorders one writer's events while the replica claims to preserve write order", () => {
    const round = (n: number, puts: string[], streak: string): void => {
      write(n)
      add('checkpoint', { daemon: 'b', map, view: at(0), puts })
      add('kept', { daemon: 'b', map, streak })
    }
    add('kept', { daemon: 'b', map, streak: 'first' })
    round(1, ['a:2', 'a:1'], 'second')
    round(9, ['a:9', 'c:1', 'a:10', 'a:10'], 'second')
    finds('watches', /a:11 after a:12/, () => round(11, ['a:12', 'c:2', 'a:11'], 'second'))
  })

  it("flags a watcher whose final state differs from the replica's", () => {
    final(at(2))
    finds('watches', /its watcher has a:1 $/, () => final(at(2), { watched: at(1) }))
  })

  describe('of import and revive', () => {
    const [prefix, whole] = ['t/', '10 until 5']
    const BACK = { 't/back/a': whole, 't/back/large': whole }
    const ALL = { ...BACK, 't/gone': whole }
    const shows = (keys: KeyStates, after?: Tool | 'all') =>
      add('keys', { daemon: 'a', map, prefix, keys, ...(after && { after }) })
    beforeEach(() =>
      add('source', {
        daemon: 'a',
        map,
        prefix,
        keys: ALL,
        large: ['t/back/large'],
        revived: 't/back/',
      }),
    )

    it('flags a part of a key, unless the key is large and a command still runs', () => {
      shows({ 't/back/large': '3 until 5' })
      finds('tools', /has 3 until 5 in t\/back\/a/, () => shows({ 't/back/a': '3 until 5' }))
    })

    it('flags a key without its TTL, also a large one', () => {
      finds('tools', /has 10 in t\/back\/large/, () => shows({ 't/back/large': '10' }))
    })

    it('flags a large key that stays incomplete', () => {
      shows(ALL, 'import')
      shows(BACK, 'export')
      finds('tools', /final.*has 3 until 5/, () =>
        shows({ ...BACK, 't/back/large': '3 until 5' }, 'all'),
      )
    })

    it('flags a key that a range delete has left', () => {
      shows({}, 'del')
      finds('tools', /in t\/gone, not nothing/, () => shows(ALL, 'all'))
    })

    it("flags a client's write that a revive has replaced, unless it was not acknowledged", () => {
      add('rival', { daemon: 'a', map, key: 't/back/large', isAcknowledged: false })
      add('rival', { daemon: 'a', map, key: 't/back/a', isAcknowledged: true })
      shows({ ...BACK, 't/back/a': 'mine' }, 'export')
      finds('tools', /in t\/back\/a, not mine/, () => shows(BACK, 'all'))
    })

    it('flags a wrong count', () => {
      finds('tools', /counts 2 keys in del, not 3/, () =>
        add('count', { daemon: 'a', map, tool: 'del', counted: 2, expected: 3 }),
      )
    })
  })

  for (const line of ['{"level":40,"code":"REMOVALS_HELD"}', '{"level":50,"code":"ANY"}']) {
    it(`flags a daemon that logs an error or a data-loss warning, such as ${line}`, () => {
      const log = (text: string) =>
        add('alarms', { daemon: 'a', source: 'log', alarms: alarmsInLog(text) })
      log('{"level":40,"code":"NOT_DRAINED"}\n')
      finds('alarms', /a reports/, () => log(`{"level":30}\n${line}\n`))
    })
  }
})
