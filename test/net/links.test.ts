/** Which of two connections to one peer is kept, and what is left of one that has closed. */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { Connection, Stream } from '@libp2p/interface'
import { Links } from '../../src/net/links.ts'
import { zeroCounters } from '../../src/net/transport.ts'
import { TUNING_DEFAULTS } from '../../src/net/tuning.ts'
import { notingLog, until } from '../contract/libp2p-world.ts'

const HOUR_MS = 3600 * 1000

/** End the streams that are asked for. Each has a timer. */
const ends: ((reason: Error) => void)[] = []

/** A connection on which no stream opens. */
function silentConnection(opened: number, asked = (): void => undefined): Connection {
  const connection = {
    remotePeer: 'b',
    remoteAddr: '/ip4/10.0.0.2/tcp/1',
    timeline: { open: opened },
    status: 'open',
    streams: [],
    newStream: () => {
      asked()
      return new Promise((_resolve, reject) => ends.push(reject))
    },
    close: () => Promise.resolve((connection.status = 'closed')),
    abort: () => (connection.status = 'aborted'),
  }
  return connection as unknown as Connection
}

function linksOver(connections: Connection[]): Links {
  return new Links({
    self: 'a',
    connections: () => connections,
    tuning: { ...TUNING_DEFAULTS, settleMs: 1 },
    counters: zeroCounters(),
    events: { up() {}, down() {}, message() {}, connectionsChanged() {} },
    log: notingLog([]),
  })
}

describe('links', () => {
  afterEach(() => {
    for (const end of ends.splice(0)) end(new Error('the test has ended'))
  })

  describe('a connection that has closed', () => {
    it('leaves nothing, also if the peer had begun to open a stream', async () => {
      const connections = [silentConnection(Date.now())]
      const links = linksOver(connections)
      const [connection] = connections
      links.connectionOpened(connection!)
      connection!.abort(new Error('test'))
      links.connectionClosed(connection!)
      const stream = { abort: () => undefined } as unknown as Stream
      links.streamOpened(stream, connection!)
      const waiting = links.whenUp('b')
      links.close()
      await assert.rejects(waiting, /^Error: the connection closed$/)
    })
  })

  describe('a peer that opens no link, and connects again', () => {
    it('has one link on the new connection', async () => {
      const connections: Connection[] = []
      const links = linksOver(connections)
      mock.timers.enable({ apis: ['setTimeout'] })
      try {
        const first = Object.assign(silentConnection(Date.now()), {
          newStream: () => Promise.reject(new Error('refused')),
          // libp2p tells it before `abort` returns.
          abort() {
            connections.length = 0
            links.connectionClosed(first)
          },
        })
        connections.push(first)
        links.connectionOpened(first)
        await setImmediate()
        while (connections.length > 0) {
          mock.timers.tick(HOUR_MS)
          await setImmediate()
        }
        let streams = 0
        const second = silentConnection(Date.now(), () => streams++)
        connections.push(second)
        links.connectionOpened(second)
        mock.timers.tick(HOUR_MS)
        assert.equal(streams, 1, 'streams that were opened for the link')
      } finally {
        links.close()
        mock.timers.reset()
      }
    })
  })

  describe('two connections to one peer', () => {
    it('that the peer opened long after each other: the new one is kept, also if the clock was set back', async () => {
      const connections: Connection[] = []
      const links = linksOver(connections)
      const open = (opened: number): Connection => {
        const connection = silentConnection(opened)
        connections.push(connection)
        links.connectionOpened(connection)
        return connection
      }
      const now = performance.now.bind(performance)
      try {
        const first = open(Date.now())
        performance.now = () => now() + 60_000
        const second = open(Date.now() - HOUR_MS)
        await until('one to be closed', () => connections.some(({ status }) => status !== 'open'))
        assert.deepEqual([first.status, second.status], ['closed', 'open'])
      } finally {
        performance.now = now
        links.close()
      }
    })
  })
})
