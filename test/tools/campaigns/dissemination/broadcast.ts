/** The members write and publish in turn, and each watches and subscribes. One process has all clocks. */
import { setTimeout as rest } from 'node:timers/promises'
import { bytes, until } from '../../../harness/daemons.ts'
import { WireClient } from '../../../harness/redis.ts'
import { eventually } from '../timeouts.ts'
import type { Member } from './two-sites.ts'

const EVERY_MS = 100
const VALUE = 'v'.repeat(100)
/** A message that has not arrived so long after the last write is lost. Gossipsub advertises one for four seconds. */
const LOST_AFTER_MS = 30_000

export interface Delivery {
  /** Of each write, from its request until the last member shows it. */
  everywhereMs: number[]
  /** One for each message and subscriber. */
  sentMessages: number
  /** Each names its publisher and its subscriber. */
  lostMessages: string[]
}

/** `topic` is new for each call. `halfway` runs beside the writes. Throws if a write does not reach every member. */
export async function broadcast(
  members: readonly Member[],
  topic: string,
  count: number,
  halfway?: () => Promise<void>,
): Promise<Delivery> {
  const writes = new Map<string, { sentAt: number; seenAt: number; seenBy: Set<Member> }>()
  const stop = new AbortController()
  const watch = async (member: Member): Promise<void> => {
    const events = await member.client.watch(bytes(topic), { signal: stop.signal })
    void (async () => {
      for await (const event of events) {
        const write = 'key' in event ? writes.get(Buffer.from(event.key).toString()) : undefined
        if (write === undefined || write.seenBy.has(member)) continue
        write.seenBy.add(member)
        write.seenAt = performance.now()
      }
      // A watch that fails leaves writes unseen.
    })().catch(() => undefined)
  }
  const connect = (): WireClient[] => members.map(({ redisSocket }) => new WireClient(redisSocket))
  const [publishers, subscribers] = [connect(), connect()]
  try {
    await Promise.all(members.map(watch))
    await Promise.all(subscribers.map((one) => one.ask('SUBSCRIBE', topic)))
    await untilSubscribed(publishers, subscribers, topic)

    const requests: Promise<unknown>[] = []
    for (let n = 0; n < count; n++) {
      const [key, at] = [`${topic}/${n}`, n % members.length]
      if (n === count >> 1 && halfway !== undefined) requests.push(halfway())
      writes.set(key, { sentAt: performance.now(), seenAt: NaN, seenBy: new Set() })
      await Promise.all([members[at]!.client.put(bytes(key), bytes(VALUE)), rest(EVERY_MS)])
      await Promise.all([publishers.at(-1 - at)!.ask('PUBLISH', topic, key), rest(EVERY_MS)])
    }
    await Promise.all(requests)
    await eventually('every write on every member', () =>
      [...writes.values()].every(({ seenBy }) => seenBy.size === members.length),
    )
    const lost = (): string[] =>
      subscribers.flatMap((one, to) => {
        const received = messagesOf(one)
        return [...writes.keys()].flatMap((key, n) => {
          const from = members.at(-1 - (n % members.length))!
          return received.has(key) ? [] : [`${key} from ${from.label} to ${members[to]!.label}`]
        })
      })
    const isComplete = (): boolean => lost().length === 0
    await until('every message', isComplete, { waitMs: LOST_AFTER_MS }).catch(() => 0)
    return {
      everywhereMs: [...writes.values()].map(({ sentAt, seenAt }) => seenAt - sentAt),
      sentMessages: count * members.length,
      lostMessages: lost(),
    }
  } finally {
    stop.abort()
    for (const one of [...publishers, ...subscribers]) one.end()
  }
}

/** A new subscription, and the mesh of a new fleet, need a moment. */
async function untilSubscribed(
  publishers: readonly WireClient[],
  subscribers: readonly WireClient[],
  topic: string,
): Promise<void> {
  for (const [at, publisher] of publishers.entries()) {
    const probe = `probe ${at}`
    await eventually('a first message at every subscriber', async () => {
      await Promise.all([publisher.ask('PUBLISH', topic, probe), rest(EVERY_MS)])
      return subscribers.every((one) => messagesOf(one).has(probe))
    })
  }
}

function messagesOf({ replies }: WireClient): Set<string> {
  return new Set(replies.map(({ items }) => items?.[2]?.text ?? ''))
}
