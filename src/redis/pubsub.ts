/** Channels: messages that go to everybody who listens, on all machines, and are kept nowhere. */
import type { Arguments } from './arguments.ts'
import { IN_SCRIPT, talk } from './commands.ts'
import type { Caller, ClientCommand, Commands } from './commands.ts'
import { globOf } from './glob.ts'
import { MESSAGE_BYTES_MAX } from './posts.ts'
import { Refusal } from './refusals.ts'
import { shaped } from './reply.ts'
import type { Reply } from './reply.ts'

type Way = 'channels' | 'patterns'

/** Each name gets an answer of its own. */
function subscribing(word: string, way: Way): ClientCommand {
  return talk(-2, (client, args) => {
    const { subscriptions } = client.shared
    for (const name of args.texts(1)) {
      client.listens[way].add(name)
      if (way === 'channels') subscriptions.addChannel(name, client)
      else subscriptions.addPattern(name, client)
      client.tell(shaped('push', [word, name, client.subscribed]))
    }
    return undefined
  })
}

function unsubscribing(word: string, way: Way): ClientCommand {
  return talk(-1, (client, args) => {
    const names = args.length > 1 ? args.texts(1) : [...client.listens[way]]
    for (const name of names) {
      client.unsubscribe(way, name)
      client.tell(shaped('push', [word, name, client.subscribed]))
    }
    if (names.length === 0) client.tell(shaped('push', [word, null, client.subscribed]))
    return undefined
  })
}

/** How many would get the message. Throws if it cannot be sent. */
function audience(client: Caller, args: Arguments): number {
  const { posts, subscriptions } = client.shared
  const [channel, text] = [args.text(1), args.text(2)]
  if (channel.length + text.length > MESSAGE_BYTES_MAX) {
    const message = `ERR the channel and the message have ${channel.length + text.length} bytes, at most ${MESSAGE_BYTES_MAX} are sent through a fleet`
    throw new Refusal(message)
  }
  return subscriptions.reached(channel) + posts.reached(channel)
}

function publish(client: Caller, args: Arguments): Reply {
  const reached = audience(client, args)
  const [channel, text] = [args.text(1), args.text(2)]
  client.shared.posts.say(channel, text)
  client.shared.subscriptions.deliver(channel, text)
  return reached
}

function sum({ shared }: Caller, of: Way): Map<string, number> {
  const all = new Map(shared.subscriptions[of])
  for (const [name, count] of shared.posts.elsewhere(of))
    all.set(name, (all.get(name) ?? 0) + count)
  return all
}

export const PUBSUB: Commands = {
  subscribe: subscribing('subscribe', 'channels'),
  psubscribe: subscribing('psubscribe', 'patterns'),
  unsubscribe: unsubscribing('unsubscribe', 'channels'),
  punsubscribe: unsubscribing('punsubscribe', 'patterns'),
  // Whoever hears it reads what was written before it.
  publish: talk(3, publish, { waits: true, inScript: true, foresee: audience }),
  'pubsub|channels': talk(
    -2,
    (client, args) => {
      const matches = args.length > 2 ? globOf(args.text(2)) : () => true
      return [...sum(client, 'channels').keys()].filter(matches)
    },
    IN_SCRIPT,
  ),
  'pubsub|numsub': talk(
    -2,
    (client, args) => {
      const counts = sum(client, 'channels')
      return args.texts(2).flatMap((channel) => [channel, counts.get(channel) ?? 0])
    },
    IN_SCRIPT,
  ),
  'pubsub|numpat': talk(2, (client) => sum(client, 'patterns').size, IN_SCRIPT),
}
