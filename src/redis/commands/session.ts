/** What a client reports about itself, and asks about the daemon. */
import type { Arguments } from './arguments.ts'
import { SYNTAX, wrongArityError } from './arguments.ts'
import { validateClientName } from './client-commands.ts'
import { ALL_KEYS, IN_SCRIPT, defineConnectionCommand } from './command.ts'
import type { Caller, Command, Commands } from './command.ts'
import { info, REDIS_VERSION } from './info.ts'
import { Refusal } from '../monitoring/refusals.ts'
import { Failure, OK, aggregateReply, Status } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'

const PONG = new Status('PONG')
const WRONG_PASSWORD = 'WRONGPASS invalid username-password pair or user is disabled.'
const NO_PASSWORD =
  'ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?'
const HELLO_FIRST =
  'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time'

/** There is one user, `default`. Without a password in the settings it has any, as in Redis. */
function authenticate(client: Caller, user: string, password: string): void {
  const wanted = client.shared.password
  const isRight = wanted === undefined || wanted.accepts(password)
  if (user !== 'default' || !isRight) throw new Refusal(WRONG_PASSWORD)
  client.isAuthenticated = true
}

function auth(client: Caller, args: Arguments): Reply {
  if (args.length > 3) throw new Failure(SYNTAX)
  if (args.length === 3) authenticate(client, args.text(1), args.text(2))
  else if (client.shared.password === undefined) throw new Refusal(NO_PASSWORD)
  else authenticate(client, 'default', args.text(1))
  return OK
}

function hello(client: Caller, args: Arguments): Reply {
  let protocol = client.protocol
  if (args.length > 1) {
    const asked = args.integer(1, 'ERR Protocol version is not an integer or out of range')
    if (asked !== 2 && asked !== 3) throw new Failure('NOPROTO unsupported protocol version')
    protocol = asked
  }
  let name: string | undefined
  let login: [string, string] | undefined
  for (let at = 2; at < args.length; at++) {
    const word = args.upperCase(at)
    if (word === 'AUTH' && at + 2 < args.length) login = [args.text(++at), args.text(++at)]
    else if (word === 'SETNAME' && at + 1 < args.length) name = validateClientName(args.text(++at))
    else throw new Failure(`ERR Syntax error in HELLO option '${args.text(at)}'`)
  }
  if (login !== undefined) authenticate(client, ...login)
  if (!client.isAuthenticated) throw new Refusal(HELLO_FIRST)
  if (name !== undefined) client.name = name
  client.protocol = protocol
  const fields = { server: 'redis', version: REDIS_VERSION, proto: protocol, id: client.id }
  const rest = { mode: 'standalone', role: 'master', modules: [] }
  return aggregateReply('map', Object.entries({ ...fields, ...rest }).flat())
}

function select(client: Caller, args: Arguments): Reply {
  client.database = args.databaseAt(1)
  return OK
}

function reset(client: Caller): Reply {
  client.reset()
  return new Status('RESET')
}

/** WAIT. With a timeout of 0 it waits forever. */
function wait(client: Caller, args: Arguments): Reply | Promise<Reply> {
  const [daemons, ms] = [
    args.integer(1),
    args.integer(2, 'ERR timeout is not an integer or out of range'),
  ]
  if (ms < 0) throw new Failure('ERR timeout is negative')
  return client.waitForReplicas(daemons, ms === 0 ? Infinity : ms)
}

function flagsOf(command: Command): string[] {
  if (command.does === 'script')
    return [command.isReadOnly ? 'readonly' : 'write', 'noscript', 'movablekeys']
  if (command.does === 'connection') return []
  const access = command.does === 'write' ? 'write' : 'readonly'
  return command.keyCountAt === undefined ? [access] : [access, 'movablekeys']
}

function describeCommand(name: string, command: Command): Reply {
  const statuses = flagsOf(command).map((flag) => new Status(flag))
  return [name, command.arity, statuses, ...command.keys, [], [], [], []]
}

function commandInfo(client: Caller, names: readonly string[]): Reply {
  const { commands } = client.shared
  return names.map((name) => {
    const command = Object.hasOwn(commands, name.toLowerCase()) && commands[name.toLowerCase()]
    return !command ? aggregateReply('none', []) : describeCommand(name.toLowerCase(), command)
  })
}

/** The clock by which keys expire. `performance` is finer, but does not follow when the clock is set. */
function timeReply(): Reply {
  const ms = Date.now()
  return [String(Math.floor(ms / 1000)), String((ms % 1000) * 1000)]
}

const commandNames = ({ shared }: Caller): string[] =>
  Object.keys(shared.commands).filter((name) => !name.includes('|'))

export const SESSION: Commands = {
  ping: defineConnectionCommand(
    -1,
    (client, args) => {
      if (args.length > 2) throw wrongArityError('ping')
      if (client.subscriptionCount > 0 && client.protocol === 2) {
        return ['pong', args.length === 2 ? args.bytes(1) : '']
      }
      return args.length === 2 ? args.bytes(1) : PONG
    },
    IN_SCRIPT,
  ),
  echo: defineConnectionCommand(2, (_client, args) => args.bytes(1), IN_SCRIPT),
  auth: defineConnectionCommand(-2, auth),
  hello: defineConnectionCommand(-1, hello),
  select: defineConnectionCommand(2, select, { runsInWrite: true, inScript: true }),
  quit: defineConnectionCommand(-1, (client) => {
    client.end()
    return OK
  }),
  reset: defineConnectionCommand(1, reset),
  time: defineConnectionCommand(1, timeReply, IN_SCRIPT),
  wait: defineConnectionCommand(3, wait, { waitsForWrites: true }),
  info: defineConnectionCommand(-1, info, { waitsForWrites: true, inScript: true }),
  command: defineConnectionCommand(-1, (client) => commandInfo(client, commandNames(client))),
  'command|count': defineConnectionCommand(2, (client) => commandNames(client).length),
  'command|info': defineConnectionCommand(-2, (client, args) =>
    commandInfo(client, args.length === 2 ? commandNames(client) : args.texts(2)),
  ),
  'command|docs': defineConnectionCommand(-2, () => aggregateReply('map', [])),
  // Clients for clusters ask, and give up when they read this.
  cluster: defineConnectionCommand(
    -2,
    () => new Refusal('ERR This instance has cluster support disabled'),
  ),
  multi: defineConnectionCommand(1, (client) => {
    if (client.queuedCommandCount !== undefined)
      throw new Failure('ERR MULTI calls can not be nested')
    client.multi()
    return OK
  }),
  exec: defineConnectionCommand(1, (client) => client.exec()),
  discard: defineConnectionCommand(1, (client) => {
    if (client.queuedCommandCount === undefined) throw new Failure('ERR DISCARD without MULTI')
    client.discard()
    return OK
  }),
  watch: {
    ...defineConnectionCommand(
      -2,
      (client, args) => {
        if (client.queuedCommandCount !== undefined) {
          throw new Failure('ERR WATCH inside MULTI is not allowed')
        }
        client.watch(args.keys())
        return OK
      },
      { waitsForWrites: true },
    ),
    keys: ALL_KEYS,
  },
  unwatch: defineConnectionCommand(1, (client) => {
    client.unwatch()
    return OK
  }),
}
