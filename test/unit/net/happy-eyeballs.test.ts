/** Which of several addresses leads to a peer: it is found in seconds, whatever the other addresses do. */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import type { Connection } from '@libp2p/interface'
import { happyEyeballs, resolveHosts, dialAny } from '../../../src/net/connect/happy-eyeballs.ts'
import type { Attempt } from '../../../src/net/connect/happy-eyeballs.ts'
import type { Resolve } from '../../../src/net/connect/lookup.ts'
import type { DialOptions, RawTransport } from '../../../src/net/libp2p/raw-transport.ts'
import { useTimeAndChance } from './time-and-chance.ts'
import { follow, stateOf } from '../../harness/turns.ts'

const never = new AbortController().signal

/** Like a network that drops packets: it ends only when it is told to. */
const silence = (signal: AbortSignal): Promise<never> =>
  new Promise((_resolve, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason as Error))
  })

describe('Happy Eyeballs', () => {
  it('finds the one working address after eight unresponsive ones, and aborts those', async () => {
    const silent = Array.from({ length: 8 }, (_, i) => `silent${i}`)
    const given: string[] = []
    const attempt: Attempt<string> = (address, signal) => {
      if (address === 'right') return Promise.resolve(address)
      signal.addEventListener('abort', () => given.push(address))
      return silence(signal)
    }
    assert.equal(await happyEyeballs([...silent, 'right'], attempt, never), 'right')
    assert.deepEqual(given, silent)
  })

  it('does not abort the connection that it returns', async () => {
    let winner: AbortSignal | undefined
    const attempt: Attempt<string> = (address, signal) => {
      winner = signal
      return Promise.resolve(address)
    }
    const dial = new AbortController()
    await happyEyeballs(['a', 'b'], attempt, dial.signal)
    dial.abort()
    assert.equal(winner?.aborted, false)
  })

  it('tries the next address at once after a refusal, and reports all errors if none is left', async () => {
    const tried: string[] = []
    const attempt: Attempt<string> = (address) => {
      tried.push(address)
      return Promise.reject(new Error(`${address} refuses`))
    }
    await assert.rejects(happyEyeballs(['a', 'b'], attempt, never), (error) => {
      assert.ok(error instanceof AggregateError)
      assert.deepEqual(error.errors.map(String), ['Error: a refuses', 'Error: b refuses'])
      return true
    })
    assert.deepEqual(tried, ['a', 'b'])
  })

  it('stops and reports the abort when its signal fires', async () => {
    const signal = AbortSignal.timeout(20)
    const failure = happyEyeballs(['a'], (_address, own) => silence(own), signal)
    await assert.rejects(failure, (error) => {
      assert.ok(error instanceof AggregateError)
      assert.equal((error.errors[0] as Error).name, 'TimeoutError')
      return true
    })
  })

  it('fails at once if its signal has aborted already', async () => {
    const failure = happyEyeballs(['a'], (_address, own) => silence(own), AbortSignal.abort())
    assert.equal(await stateOf(failure), 'no address leads to the peer')
  })

  it('does not start after its signal has aborted, as when DNS resolves too late', async () => {
    const dial = new AbortController()
    const found = (): ReturnType<Resolve> => {
      dial.abort(new Error('this daemon is stopping'))
      return bothFamilies('a.example')
    }
    const dialled: string[] = []
    const dials: RawTransport['dial'] = (_address, { host, signal }) => {
      dialled.push(host)
      return silence(signal)
    }
    await assert.rejects(dialAny(dials, ['/dns/a.example/tcp/1'], dial.signal, found))
    await new Promise((resolve) => setTimeout(resolve, 20))
    assert.deepEqual(dialled, [])
  })

  const bothFamilies: Resolve = () =>
    Promise.resolve([
      { address: '3fff::1', family: 6 },
      { address: '192.0.2.1', family: 4 },
    ])

  it('uses every address of a name, those of the requested family first', async () => {
    const [v4, v6] = ['192.0.2.1', '3fff::1']
    assert.deepEqual(await resolveHosts('/dns4/a.example/tcp/1', bothFamilies), [v4, v6])
    assert.deepEqual(await resolveHosts('/dns6/a.example/tcp/1', bothFamilies), [v6, v4])
    assert.deepEqual(await resolveHosts('/dns/a.example/tcp/1', bothFamilies), [v6, v4])
    assert.deepEqual(await resolveHosts('/ip4/192.0.2.1/tcp/1', bothFamilies), [v4])
  })

  it('connects to a host whose addresses all take longer than 250 ms', async () => {
    const connection = {} as Connection
    const slowly: RawTransport['dial'] = async (_address, { signal, host }) => {
      if (host === '3fff::1') return silence(signal)
      await new Promise((resolve) => setTimeout(resolve, 600))
      signal.throwIfAborted()
      return connection
    }
    const address = '/dns/a.example/tcp/1'
    const reached = await dialAny(slowly, [address], never, bothFamilies)
    assert.deepEqual(reached, { address, connection })
  })
})

describe('dialling a peer with three addresses:', () => {
  const CONNECTED = { type: 'upgrader:encrypt-outbound-connection' }
  const ADDRESSES = [1, 2, 3].map((host) => `/ip4/10.0.0.${host}/tcp/1`)
  const FAILED = 'no address leads to the peer'
  const time = useTimeAndChance()
  let attempts: (DialOptions & { ms: number; succeed(): void; fail(): void })[]
  let stop: AbortController
  let state: ReturnType<typeof follow>
  const begunAt = (): number[] => attempts.map(({ ms }) => ms)

  beforeEach(() => {
    const begun = performance.now()
    attempts = []
    stop = new AbortController()
    const dial: RawTransport['dial'] = (_address, options) =>
      new Promise((resolve, reject) => {
        const fail = (): void => reject(new Error('no'))
        options.signal.addEventListener('abort', fail)
        attempts.push({
          ...options,
          ms: performance.now() - begun,
          succeed: () => resolve({} as Connection),
          fail,
        })
      })
    const noNames: Resolve = () => assert.fail('an IP address is looked up')
    state = follow(dialAny(dial, ADDRESSES, stop.signal, noNames))
  })

  it('attempts start 250 ms apart, or sooner after a refusal, and the dial fails only when all have failed', async () => {
    await time.pass(100)
    attempts[0]!.fail()
    await time.pass(1_000)
    assert.deepEqual(begunAt(), [0, 100, 350])
    attempts[2]!.fail()
    assert.equal(await state(), 'waiting')
    attempts[1]!.fail()
    assert.equal(await state(), FAILED)
  })

  it('a handshake in progress delays the next attempt by two seconds', async () => {
    await time.pass(100)
    attempts[0]!.onProgress(CONNECTED)
    await time.pass(2_000)
    attempts[1]!.onProgress({ type: 'tcp:open-connection' })
    await time.pass(1_000)
    assert.deepEqual(begunAt(), [0, 2_100, 2_350])
  })

  it('the first success ends all attempts, and a socket that connects later leaks nothing', async () => {
    await time.pass(250)
    attempts[1]!.succeed()
    assert.equal(await state(), 'done')
    attempts[0]!.onProgress(CONNECTED)
    assert.deepEqual(
      attempts.map(({ signal }) => signal.aborted),
      [true, false],
    )
    assert.deepEqual(getEventListeners(stop.signal, 'abort'), [])
    time.assertNoTimers()
  })

  it('an abort fails the dial at once, even if an attempt ignores the signal', async () => {
    let answer = (): void => undefined
    const slow = happyEyeballs(
      ['a'],
      (_address, _signal, answered) => new Promise(() => (answer = answered)),
      stop.signal,
    )
    stop.abort()
    assert.deepEqual([await stateOf(slow), await state()], [FAILED, FAILED])
    answer()
    time.assertNoTimers()
  })
})
