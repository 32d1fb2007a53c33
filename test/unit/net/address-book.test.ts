/** What the address book keeps, in which order and for how long, and when it writes its file. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import {
  AddressBook,
  BOOK_ADDRESSES_PER_PEER_MAX,
  BOOK_PEERS_MAX,
  FORGET_AFTER_MS,
  MET_ADDRESSES_MAX,
  ADVERTISED_ADDRESSES_MAX,
} from '../../../src/net/address/address-book.ts'
import { notingLog } from '../../integration/contract/libp2p-world.ts'
import type { LogLine } from '../../integration/contract/libp2p-world.ts'
import { useTimeAndChance } from './time-and-chance.ts'
import { HOUR_MS } from '../../harness/stopped-time.ts'
import { until } from '../../harness/waits.ts'

const log = notingLog([])
const at = (port: number): string => `/ip4/10.0.0.1/tcp/${port}`
interface Stored {
  peer: string
  addresses: string[]
  lastSeen: number
}
const names = (book: AddressBook): string[] => Array.from(book.entries(), ({ peer }) => peer)

describe('address book', () => {
  let directory: string
  let file: string

  beforeEach(async () => {
    directory = await mkdtemp(path.join(tmpdir(), 'hearsay-book-'))
    file = path.join(directory, 'peers.json')
  })

  afterEach(() => rm(directory, { recursive: true }))

  it('lists verified addresses before those learned from peers, each newest first', async () => {
    const book = await AddressBook.open(undefined, log)
    book.markSeen('p', [at(1)], [at(7), at(8)])
    book.markSeen('p', [at(2)])
    assert.equal(book.addReportedAddresses('p', [at(8), at(1)]), false, 'no news')
    assert.equal(book.addReportedAddresses('p', [at(9), at(1)]), true)
    assert.deepEqual(book.get('p')!.addresses, [at(2), at(1), at(9), at(7), at(8)])
    book.markSeen('p', [at(9)])
    assert.equal(book.get('p')!.addresses[0], at(9))
  })

  it('reads the WebSocket addresses that 0.9.0 has stored apart', async () => {
    const withWebSockets = { addresses: [`${at(1)}/ws`, at(2)], met: 1 }
    const peers = [{ peer: 'p', addresses: [at(2)], lastSeen: Date.now(), withWebSockets }]
    await writeFile(file, JSON.stringify({ version: 1, peers }))
    const again = await AddressBook.open(file, log)
    assert.deepEqual(again.get('p')?.addresses, [`${at(1)}/ws`, at(2)])
  })

  it('never replaces a verified address with an unverified one', async () => {
    const book = await AddressBook.open(undefined, log)
    const worked = Array.from({ length: MET_ADDRESSES_MAX }, (_, i) => at(i + 1))
    for (const address of worked) book.markSeen('p', [address])
    const others = Array.from({ length: 2 * BOOK_ADDRESSES_PER_PEER_MAX }, (_, i) => at(100 + i))
    book.addReportedAddresses('p', others)
    book.markSeen('p', [], others)
    const { addresses } = book.get('p')!
    assert.deepEqual(addresses.slice(0, worked.length), worked.reverse())
    assert.equal(addresses.length, BOOK_ADDRESSES_PER_PEER_MAX)
  })

  it('evicts its least recently seen entry when full, but only to admit a peer that has connected', async () => {
    const book = await AddressBook.open(undefined, log)
    for (let i = 0; i < BOOK_PEERS_MAX; i++) book.markSeen(`p${i}`, [at(1)])
    assert.equal(book.addReportedAddresses('rumour', [at(1)]), false)
    assert.equal(
      book.addReportedAddresses('p5', [at(2)]),
      true,
      'a full book takes no news of its peers',
    )
    book.markSeen('p0', [])
    book.markSeen('met', [at(1)])
    assert.equal(book.size, BOOK_PEERS_MAX)
    assert.equal(book.get('p1'), undefined)
    assert.ok(book.get('p0') !== undefined && book.get('met') !== undefined)
  })

  it('expires peers that are no longer seen, and twice as fast those known only from other peers', async () => {
    const book = await AddressBook.open(undefined, log)
    const now = performance.now()
    for (const peer of ['linked', 'met']) book.markSeen(peer, [at(1)])
    book.addReportedAddresses('heard', [at(1)])
    const linked = (peer: string): boolean => peer === 'linked'
    book.expire(now + FORGET_AFTER_MS / 2 + 60_000, linked)
    assert.deepEqual(names(book).sort(), ['linked', 'met'])
    book.expire(now + FORGET_AFTER_MS + 60_000, linked)
    assert.deepEqual(names(book), ['linked'])
    // A connection that continues counts as a meeting, also after it has ended.
    book.expire(now + FORGET_AFTER_MS * 1.5, () => false)
    assert.deepEqual(names(book), ['linked'])
  })

  it('survives a restart, without forgotten peers, and keeps an old one only while the fleet expects it', async () => {
    const book = await AddressBook.open(file, log)
    for (const peer of ['a', 'b', 'c']) book.markSeen(peer, [at(1)])
    assert.equal(book.forget('b'), true)
    assert.equal(book.forget('b'), false)
    await book.close()
    const stored = JSON.parse(await readFile(file, 'utf8')) as { peers: { lastSeen: number }[] }
    stored.peers[0]!.lastSeen -= FORGET_AFTER_MS + 1
    await writeFile(file, JSON.stringify(stored))
    const again = await AddressBook.open(file, log)
    again.expire(
      performance.now(),
      () => false,
      () => true,
    )
    assert.deepEqual(names(again), ['a', 'c'])
    again.expire(performance.now(), () => false)
    assert.deepEqual(names(again), ['c'])
    await again.close()
  })

  it('stays file-compatible with version 0.1.0 in both directions', async () => {
    const book = await AddressBook.open(file, log)
    const others = Array.from({ length: 2 * ADVERTISED_ADDRESSES_MAX }, (_, i) => at(100 + i))
    book.markSeen('p', [at(1)], others)
    book.rememberListenPort('/ip4/127.0.0.1/tcp/0', 4321)
    await book.close()
    const again = await AddressBook.open(file, log)
    assert.deepEqual(again.get('p')?.addresses, [at(1), ...others])
    assert.equal(again.lastListenPort('/ip4/127.0.0.1/tcp/0'), 4321)
    again.addReportedAddresses('p', [at(99)])
    assert.equal(again.get('p')?.addresses[0], at(1), 'it is no longer known to have worked')
    await again.close()

    const stored = JSON.parse(await readFile(file, 'utf8')) as { version: 1; peers: Stored[] }
    const peers = stored.peers.map(({ peer, addresses, lastSeen }) => ({
      peer,
      addresses,
      lastSeen,
    }))
    assert.equal(peers[0]?.addresses.length, ADVERTISED_ADDRESSES_MAX)
    await writeFile(file, JSON.stringify({ version: 1, peers }))
    const old = await AddressBook.open(file, log)
    assert.deepEqual(old.get('p')?.addresses, peers[0]?.addresses)
    await old.close()
  })

  it('is saved automatically soon after each change', async () => {
    const book = await AddressBook.open(file, log)
    const text = (): string => (existsSync(file) ? readFileSync(file, 'utf8') : '')
    for (const peer of ['first', 'second']) {
      book.markSeen(peer, [at(1)])
      await until(`the ${peer} peer in the file`, () => text().includes(peer))
    }
    await book.close()
  })

  it('logs a failure to read or write its file, and continues', async () => {
    await mkdir(file)
    const lines: LogLine[] = []
    const book = await AddressBook.open(file, notingLog(lines))
    assert.deepEqual(await readdir(directory), ['peers.json.unreadable'])
    book.markSeen('p', [at(1)])
    // Nothing can take the place of a directory that is not empty.
    await mkdir(path.join(file, 'other'), { recursive: true })
    await book.close()
    assert.deepEqual(
      lines.map(({ level, message }) => `${level}: ${message}`),
      [
        'warn: the address book is unreadable: it was moved aside, and a new one is started',
        'warn: the address book was not written',
      ],
    )
    assert.ok(
      lines.every(({ fields }) => 'err' in fields),
      'the log lacks the reason',
    )
    assert.deepEqual((await readdir(directory)).sort(), ['peers.json', 'peers.json.unreadable'])
    assert.deepEqual(names(book), ['p'])
  })

  it('remembers the last bound port for a bounded number of listen addresses', async () => {
    const book = await AddressBook.open(undefined, log)
    for (let port = 1; port <= 100; port++) book.rememberListenPort(`address ${port}`, port)
    book.rememberListenPort('address 100', 7)
    assert.equal(book.lastListenPort('address 100'), 7)
    assert.equal(book.lastListenPort('address 99'), 99)
    assert.equal(book.lastListenPort('address 1'), undefined)
    book.rememberListenPort('address 85', 8)
    book.rememberListenPort('address 101', 101)
    assert.deepEqual(
      [85, 86, 87].map((port) => book.lastListenPort(`address ${port}`)),
      [8, undefined, 87],
    )
  })

  it('does not expire peers because of local downtime or a clock jump', async () => {
    const book = await AddressBook.open(file, log)
    book.markSeen('p', [at(1)])
    await book.close()
    const stored = JSON.parse(await readFile(file, 'utf8')) as { peers: Stored[] }
    for (const by of [-2 * FORGET_AFTER_MS, 2 * FORGET_AFTER_MS]) {
      const peers = stored.peers.map((one) => ({ ...one, lastSeen: one.lastSeen + by }))
      await writeFile(file, JSON.stringify({ ...stored, peers }))
      const again = await AddressBook.open(file, log)
      again.expire(performance.now(), () => false)
      assert.deepEqual(names(again), ['p'])
      // People see the true time.
      if (by < 0) assert.ok(again.get('p')!.lastSeen < Date.now() - FORGET_AFTER_MS)
      await again.close()
    }
  })

  it('moves a corrupt file aside, and is silent about a missing one', async () => {
    const lines: LogLine[] = []
    await AddressBook.open(file, notingLog(lines))
    await writeFile(file, '{')
    await AddressBook.open(file, notingLog(lines))
    assert.equal(readFileSync(`${file}.damaged`, 'utf8'), '{')
    assert.deepEqual(
      lines.map(({ message }) => message),
      ['the address book is damaged: it was moved aside, and a new one is started'],
    )
  })

  describe('(fake clock)', () => {
    const time = useTimeAndChance()
    const ages = (book: AddressBook): [string, number][] =>
      Array.from(book.entries(), ({ peer, lastSeen }) => [peer, Date.now() - lastSeen])

    it('sorts loaded peers by last-seen time, and does not refresh that time on learning an address', async () => {
      const expected: [string, number][] = [
        ['oldest', FORGET_AFTER_MS + 1_000],
        ['old', 5_000],
        ['latest', 1_000],
      ]
      const peers = expected.map(([peer, age]) => ({
        peer,
        addresses: [],
        lastSeen: Date.now() - age,
      }))
      await writeFile(file, JSON.stringify({ version: 1, peers: peers.reverse() }))
      const book = await AddressBook.open(file, log)
      book.addReportedAddresses('old', [at(1)])
      book.expire(performance.now(), () => false)
      assert.deepEqual(ages(book), expected)
    })

    it('refreshes the last-seen time of a connected peer once an hour', async () => {
      const book = await AddressBook.open(undefined, log)
      book.markSeen('p', [at(1)])
      for (const [ms, age] of [
        [HOUR_MS, HOUR_MS],
        [1, 0],
      ] as const) {
        await time.pass(ms)
        book.expire(performance.now(), () => true)
        assert.deepEqual(ages(book), [['p', age]])
      }
    })

    it('keeps a peer for a week if it is known only from other peers', async () => {
      const book = await AddressBook.open(undefined, log)
      book.addReportedAddresses('p', [at(1)])
      book.expire(performance.now() + 7 * 24 * HOUR_MS, () => false)
      assert.deepEqual(names(book), ['p'])
    })

    const changes: [what: string, isWritten: boolean, change: (book: AddressBook) => unknown][] = [
      ['seeing a peer', true, (book) => book.markSeen('p', [])],
      ['learning a new address', true, (book) => book.addReportedAddresses('p', [at(2)])],
      ['learning a known address again', false, (book) => book.addReportedAddresses('p', [at(1)])],
      ['listening on a new port', true, (book) => book.rememberListenPort('any', 2)],
      ['listening on the same port again', false, (book) => book.rememberListenPort('any', 1)],
      ['forgetting a peer', true, (book) => book.forget('p')],
      ['forgetting an unknown peer', false, (book) => book.forget('q')],
      [
        'refreshing the last-seen time of a connected peer',
        true,
        (book) => book.expire(performance.now() + 2 * HOUR_MS, () => true),
      ],
    ]
    for (const [what, isWritten, change] of changes) {
      it(`${isWritten ? 'writes its file within two seconds' : 'does not rewrite its file'} after ${what}`, async () => {
        const book = await AddressBook.open(file, log)
        book.markSeen('p', [at(1)])
        book.rememberListenPort('any', 1)
        await book.close()
        time.assertNoTimers()
        await rm(file)
        change(book)
        await time.pass(2_000)
        time.assertNoTimers()
        await book.close()
        assert.equal(existsSync(file), isWritten, 'whether the file was written')
      })
    }

    it('is not saved again on close if nothing has changed', async () => {
      const lines: LogLine[] = []
      const book = await AddressBook.open(path.join(file, 'no such directory'), notingLog(lines))
      book.markSeen('p', [])
      await time.pass(2_000)
      await book.close()
      assert.deepEqual(
        lines.map(({ message }) => message),
        ['the address book was not written'],
      )
    })
  })
})
