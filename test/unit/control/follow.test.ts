/** A watch that continues after a restart of its daemon, tested with simulated daemons. */
import assert from 'node:assert/strict'

import type { Stream } from '../../../src/control/client/client.ts'
import { watchWithReconnect } from '../../../src/control/client/reconnecting-watch.ts'
import type { ReconnectingWatchEvent } from '../../../src/control/client/reconnecting-watch.ts'
import type { WatchEvent } from '../../../src/api/daemon.ts'
import { HearsayError } from '../../../src/errors.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'

type Answer = HearsayError | (WatchEvent | HearsayError)[]

const ended = new HearsayError('STOPPING', 'the daemon is stopping')
const gone = new HearsayError('NO_DAEMON', 'no daemon')
const unknown = new HearsayError('BAD_REQUEST', 'unknown parameter after')
const change = (key: string, cursor?: string): WatchEvent => ({
  key: Buffer.from(key),
  ...(cursor === undefined ? {} : { cursor }),
})
const notice = (name: 'anew' | 'caught-up', cursor?: string): WatchEvent => ({
  ...change('', cursor),
  notice: name,
})

/** Gives the answers one after the other, and records the requests. */
function daemons(...answers: Answer[]) {
  const asked: (string | undefined)[] = []
  const watch = async ({ after }: { after?: string }): Promise<Stream<WatchEvent>> => {
    asked.push(after)
    const answer = answers.shift()
    assert.ok(answer, 'asked once too often')
    if (answer instanceof HearsayError) throw answer
    return {
      completeness: { state: 'complete' },
      async *[Symbol.asyncIterator]() {
        for (const event of answer) {
          if (event instanceof HearsayError) throw event
          yield event
        }
      },
    }
  }
  return { asked, watch }
}

const textOf = ({ key, notice: name }: ReconnectingWatchEvent): string =>
  name ?? Buffer.from(key).toString()

/** All events up to the first with this text. */
async function readUntil(
  last: string,
  events: AsyncIterable<ReconnectingWatchEvent>,
): Promise<string[]> {
  const texts: string[] = []
  for await (const event of events) {
    texts.push(textOf(event))
    if (texts.at(-1) === last) break
  }
  return texts
}

describe('a reconnecting watch', () => {
  it('resumes after the last change that was read', async () => {
    const { watch, asked } = daemons(
      [notice('caught-up', '1'), change('a', '2'), ended],
      gone,
      ended,
      new HearsayError('NOT_HERE_YET', 'the daemon lacks writes of the session'),
      [change('b', '3'), notice('caught-up', '3'), ended],
      [change('end', '4')],
    )
    const events = await watchWithReconnect(watch, {})
    const expected = ['caught-up', 'a', 'waiting', 'b', 'caught-up', 'waiting', 'end']
    assert.deepEqual(await readUntil('end', events), expected)
    assert.deepEqual(asked, ['now', '2', '2', '2', '2', '3'])
  })

  it('requests all keys again if it was interrupted during the initial listing', async () => {
    const { watch, asked } = daemons(
      [notice('anew'), change('a'), ended],
      [notice('anew'), change('end')],
    )
    await readUntil('end', await watchWithReconnect(watch, { after: 'old' }))
    assert.deepEqual(asked, ['old', ''])
  })

  it('throws the disconnect reason if the daemon is not back in time', async () => {
    const many = Array.from({ length: 100 }, () => gone)
    const { watch } = daemons([notice('caught-up', '1'), ended], ...many)
    await assert.rejects(
      readUntil('-', await watchWithReconnect(watch, { retryTimeoutMs: 300 })),
      ended,
    )
    const { watch: noRetry } = daemons([notice('caught-up', '1'), ended])
    await assert.rejects(
      readUntil('-', await watchWithReconnect(noRetry, { retryTimeoutMs: 0 })),
      ended,
    )
  })

  it('throws without retrying if the first connection fails, or on an error other than a disconnect', async () => {
    await assert.rejects(watchWithReconnect(daemons(gone).watch, {}), gone)
    const broken = new HearsayError('BAD_TOKEN', 'no')
    await assert.rejects(
      readUntil('-', await watchWithReconnect(daemons([broken]).watch, {})),
      broken,
    )
  })

  it('throws if the daemon rejects its cursor, instead of retrying without the cursor', async () => {
    await assert.rejects(watchWithReconnect(daemons(unknown, []).watch, { after: 'C' }), unknown)
  })

  it('aborts its request when the consumer stops', async () => {
    const { watch } = daemons([change('a')])
    let request: AbortSignal | undefined
    const events = await watchWithReconnect((after, signal) => {
      request = signal
      return watch(after)
    }, {})
    await readUntil('a', events)
    assert.ok(request?.aborted, 'the request is still open')
  })

  it('ends without an error on its abort signal, also while it waits to reconnect', async () => {
    const stop = new AbortController()
    const { watch } = daemons([ended], ...Array.from({ length: 100 }, () => gone))
    const texts: string[] = []
    for await (const event of await watchWithReconnect(watch, { signal: stop.signal })) {
      texts.push(textOf(event))
      setImmediate(() => stop.abort())
    }
    assert.deepEqual(texts, ['waiting'])
  })
})

describe('a watch that has lost its daemon', () => {
  const time = useStoppedTime()
  const broken = new HearsayError('STORE_FAILED', 'the disk is gone')

  const cases: [title: string, retryTimeoutMs: number, answers: Answer[], seen: string[]][] = [
    [
      'retries five times a second until its retry timeout',
      400,
      [[ended], gone, gone],
      ['waiting', ended.message],
    ],
    ['fails without a "waiting" event if its retry timeout is zero', 0, [[ended]], [ended.message]],
    [
      'stops retrying when the restarted daemon rejects it',
      400,
      [[ended], broken],
      ['waiting', broken.message],
    ],
    [
      'fails if the stream ends without a reason',
      200,
      [[], gone],
      ['waiting', 'the daemon ended the watch without a reason'],
    ],
  ]
  for (const [title, retryTimeoutMs, answers, expected] of cases) {
    it(title, async () => {
      const { watch, asked } = daemons(...answers)
      const seen: string[] = []
      const read = async (): Promise<void> => {
        for await (const event of await watchWithReconnect(watch, { after: 'C', retryTimeoutMs }))
          seen.push(textOf(event))
      }
      await Promise.all([read().catch((error: Error) => seen.push(error.message)), time.passAll()])
      assert.deepEqual({ seen, asked }, { seen: expected, asked: answers.map(() => 'C') })
    })
  }
})
