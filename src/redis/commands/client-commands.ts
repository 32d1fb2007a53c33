/** CLIENT: a client's own connection, and those of the others at this daemon. */
import type { Arguments } from './arguments.ts'
import { SYNTAX } from './arguments.ts'
import { defineConnectionCommand } from './command.ts'
import type { Caller, Commands } from './command.ts'
import { Failure, OK, aggregateReply } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'

type Filter = (client: Caller) => boolean

const SPECIAL = /[^!-~]/
const NO_SPECIAL = 'cannot contain spaces, newlines or special characters.'

export function validateClientName(name: string): string {
  if (SPECIAL.test(name)) throw new Failure(`ERR Client names ${NO_SPECIAL}`)
  return name
}

function runClientSetInfo(client: Caller, args: Arguments): Reply {
  const attribute = args.text(2).toLowerCase()
  if (attribute !== 'lib-name' && attribute !== 'lib-ver') {
    throw new Failure(`ERR Unrecognized option '${args.text(2)}'`)
  }
  // Redis refuses such a value. Released daemons took it, and it must not break a line of CLIENT LIST.
  client.library[attribute] = args
    .text(3)
    .slice(0, 256)
    .replaceAll(/[^!-~]/g, '_')
  return OK
}

function formatClientInfo(client: Caller): string {
  const {
    id,
    address,
    name,
    since,
    database,
    queuedCommandCount: queued,
    lastCommand,
    protocol,
    subscribedTo,
  } = client
  const fields = {
    id,
    addr: address,
    laddr: client.localAddress,
    name,
    age: Math.floor((Date.now() - since) / 1000),
    db: database,
    multi: queued ?? -1,
    cmd: lastCommand,
    user: 'default',
    resp: protocol,
    idle: Math.floor((performance.now() - client.activeAt) / 1000),
    sub: subscribedTo.channels.size,
    psub: subscribedTo.patterns.size,
    ssub: subscribedTo.shards.size,
    ...client.library,
  }
  return `${Object.entries(fields)
    .map(([field, value]) => `${field}=${value}`)
    .join(' ')}\n`
}

function filterByClientType(type: string): Filter {
  const name = type.toLowerCase()
  if (['master', 'replica', 'slave'].includes(name)) return () => false
  if (name !== 'normal' && name !== 'pubsub') throw new Failure(`ERR Unknown client type '${type}'`)
  return ({ subscriptionCount }) => subscriptionCount > 0 === (name === 'pubsub')
}

function listClients({ shared }: Caller, args: Arguments): Reply {
  let clients = [...shared.clients.values()]
  if (args.length === 4 && args.upperCase(2) === 'TYPE')
    clients = clients.filter(filterByClientType(args.text(3)))
  else if (args.length > 3 && args.upperCase(2) === 'ID') {
    const ids = args.texts(3).map((_, at) => args.integer(3 + at, 'ERR Invalid client ID'))
    clients = ids.flatMap((id) => shared.clients.get(id) ?? [])
  } else if (args.length !== 2) throw new Failure(SYNTAX)
  return aggregateReply('text', [clients.map(formatClientInfo).join('')])
}

function parseKillFilter(args: Arguments, at: number): Filter {
  const [word, value] = [args.upperCase(at), args.text(at + 1)]
  if (word === 'ADDR') return ({ address }) => address === value
  if (word === 'LADDR') return ({ localAddress }) => localAddress === value
  if (word === 'TYPE') return filterByClientType(value)
  if (word === 'USER') {
    if (value !== 'default') throw new Failure(`ERR No such user '${value}'`)
    return () => true
  }
  if (word !== 'ID') throw new Failure(SYNTAX)
  const wrong = 'ERR client-id should be greater than 0'
  const wanted = args.integer(at + 1, wrong)
  if (wanted < 1) throw new Failure(wrong)
  return ({ id }) => id === wanted
}

function killClients(caller: Caller, args: Arguments): Reply {
  const isOldForm = args.length === 3
  if (!isOldForm && args.length % 2 !== 0) throw new Failure(SYNTAX)
  const filters: Filter[] = isOldForm ? [({ address }) => address === args.text(2)] : []
  let skipsCaller = !isOldForm
  for (let at = 2; at + 1 < args.length; at += 2) {
    if (args.upperCase(at) !== 'SKIPME') filters.push(parseKillFilter(args, at))
    else if (['YES', 'NO'].includes(args.upperCase(at + 1)))
      skipsCaller = args.upperCase(at + 1) === 'YES'
    else throw new Failure(SYNTAX)
  }
  const killed = [...caller.shared.clients.values()].filter(
    (client) => !(skipsCaller && client === caller) && filters.every((filter) => filter(client)),
  )
  for (const client of killed) {
    if (client === caller) client.end()
    else client.kill()
  }
  if (!isOldForm) return killed.length
  return killed.length === 0 ? new Failure('ERR No such client') : OK
}

function setReplyMode(client: Caller, args: Arguments): Reply {
  const mode = args.upperCase(2)
  if (mode !== 'ON' && mode !== 'OFF' && mode !== 'SKIP') throw new Failure(SYNTAX)
  client.setReplyMode(mode)
  return OK
}

export const CLIENT_COMMANDS: Commands = {
  'client|id': defineConnectionCommand(2, (client) => client.id),
  'client|getname': defineConnectionCommand(2, (client) =>
    client.name === '' ? null : client.name,
  ),
  'client|setname': defineConnectionCommand(3, (client, args) => {
    client.name = validateClientName(args.text(2))
    return OK
  }),
  'client|setinfo': defineConnectionCommand(4, runClientSetInfo),
  'client|info': defineConnectionCommand(2, (client) =>
    aggregateReply('text', [formatClientInfo(client)]),
  ),
  'client|list': defineConnectionCommand(-2, listClients),
  'client|kill': defineConnectionCommand(-3, killClients),
  // In a transaction it would leave a hole in the reply to EXEC.
  'client|reply': defineConnectionCommand(3, setReplyMode, { isRefusedInMulti: true }),
}
