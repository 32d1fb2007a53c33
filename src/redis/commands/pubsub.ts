/** Pub/Sub: messages go to all subscribers, on all machines, and are not stored. */
import type { Arguments } from './arguments.ts'
import { IN_SCRIPT, defineConnectionCommand } from './command.ts'
import type { Caller, ConnectionCommand, Commands } from './command.ts'
import { compileGlob } from '../resp/glob.ts'
import { CHANNEL_BYTES_MAX } from '../pubsub/audience.ts'
import { MESSAGE_BYTES_MAX } from '../pubsub/messages.ts'
import { Refusal } from '../monitoring/refusals.ts'
import type { Reply } from '../resp/reply.ts'
import type { ChannelKind, SubscriptionKind } from '../pubsub/subscriptions.ts'

/** Shard channels are counted apart from the others. */
function subscriptionCount({ subscribedTo }: Caller, kind: SubscriptionKind): number {
  return kind === 'shards'
    ? subscribedTo.shards.size
    : subscribedTo.channels.size + subscribedTo.patterns.size
}

/** A SUBSCRIBE command. Each name gets a reply of its own. */
function defineSubscribeCommand(word: string, kind: SubscriptionKind): ConnectionCommand {
  return defineConnectionCommand(-2, (client, args) => {
    const { subscriptions } = client.shared
    for (const name of args.texts(1)) {
      client.subscribedTo[kind].add(name)
      if (kind === 'patterns') subscriptions.addPattern(name, client)
      else subscriptions.addChannel(name, client, kind)
      client.sendPushMessage([word, name, subscriptionCount(client, kind)])
    }
    return undefined
  })
}

function defineUnsubscribeCommand(word: string, kind: SubscriptionKind): ConnectionCommand {
  return defineConnectionCommand(-1, (client, args) => {
    const names = args.length > 1 ? args.texts(1) : [...client.subscribedTo[kind]]
    for (const name of names) {
      client.unsubscribe(kind, name)
      client.sendPushMessage([word, name, subscriptionCount(client, kind)])
    }
    if (names.length === 0) client.sendPushMessage([word, null, subscriptionCount(client, kind)])
    return undefined
  })
}

function checkSize(what: string, { length }: Uint8Array, bytesMax: number): void {
  if (length <= bytesMax) return
  throw new Refusal(
    `ERR the ${what} has ${length} bytes, at most ${bytesMax} are sent through a fleet`,
  )
}

function definePublishCommand(kind: ChannelKind): ConnectionCommand {
  const previewReply = ({ shared }: Caller, args: Arguments): number => {
    checkSize('channel', args.bytes(1), CHANNEL_BYTES_MAX)
    checkSize('message', args.bytes(2), MESSAGE_BYTES_MAX)
    const channel = args.text(1)
    return (
      shared.subscriptions.receiverCount(channel, kind) +
      shared.messages.audience.receiverCount(channel, kind)
    )
  }
  const publish = (client: Caller, args: Arguments): Reply => {
    const receiverCount = previewReply(client, args)
    const [channel, text] = [args.text(1), args.text(2)]
    client.shared.messages.publish(channel, text, kind)
    client.shared.subscriptions.deliver(channel, text, kind)
    return receiverCount
  }
  // Whoever receives it reads what was written before it.
  return defineConnectionCommand(3, publish, { waitsForWrites: true, inScript: true, previewReply })
}

function clusterSubscriberCounts({ shared }: Caller, kind: SubscriptionKind): Map<string, number> {
  const all = shared.subscriptions.subscriberCounts(kind)
  for (const [name, count] of shared.messages.audience.subscriberCounts(kind))
    all.set(name, (all.get(name) ?? 0) + count)
  return all
}

function defineChannelListCommand(kind: ChannelKind): ConnectionCommand {
  const list = (client: Caller, args: Arguments): Reply => {
    const matches = args.length > 2 ? compileGlob(args.text(2)) : () => true
    return [...clusterSubscriberCounts(client, kind).keys()].filter(matches)
  }
  return defineConnectionCommand(-2, list, IN_SCRIPT)
}

function defineNumsubCommand(kind: ChannelKind): ConnectionCommand {
  const count = ({ shared: { subscriptions, messages } }: Caller, args: Arguments): Reply =>
    args
      .texts(2)
      .flatMap((channel) => [
        channel,
        subscriptions.subscriberCount(channel, kind) +
          messages.audience.subscriberCount(channel, kind),
      ])
  return defineConnectionCommand(-2, count, IN_SCRIPT)
}

export const PUBSUB: Commands = {
  subscribe: defineSubscribeCommand('subscribe', 'channels'),
  psubscribe: defineSubscribeCommand('psubscribe', 'patterns'),
  ssubscribe: defineSubscribeCommand('ssubscribe', 'shards'),
  unsubscribe: defineUnsubscribeCommand('unsubscribe', 'channels'),
  punsubscribe: defineUnsubscribeCommand('punsubscribe', 'patterns'),
  sunsubscribe: defineUnsubscribeCommand('sunsubscribe', 'shards'),
  publish: definePublishCommand('channels'),
  spublish: definePublishCommand('shards'),
  'pubsub|channels': defineChannelListCommand('channels'),
  'pubsub|shardchannels': defineChannelListCommand('shards'),
  'pubsub|numsub': defineNumsubCommand('channels'),
  'pubsub|shardnumsub': defineNumsubCommand('shards'),
  'pubsub|numpat': defineConnectionCommand(
    2,
    (client) => clusterSubscriberCounts(client, 'patterns').size,
    IN_SCRIPT,
  ),
}
