/** Connection state and introspection commands. */
import assert from 'node:assert/strict'
import { describeAsInRedis, dialogues } from '../../harness/redis-dialogues.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'

const WRONG_PASSWORD = '-WRONGPASS invalid username-password pair or user is disabled.'
const BAD_NAME = '-ERR Client names cannot contain spaces, newlines or special characters.'

const hello = (protocol: number): string =>
  `["server" "redis" "version" "7.0.15" "proto" :${protocol} "id" :1 "mode" "standalone" "role" "master" "modules" *[]]`

describeAsInRedis('a client', {
  'gets a specific error for an invalid command': `
    pInG; ping hello  +PONG; "hello"
    PING a b          -ERR wrong number of arguments for 'ping' command
    GET a b           -ERR wrong number of arguments for 'get' command
    SET a             -ERR wrong number of arguments for 'set' command
    CLIENT            -ERR wrong number of arguments for 'client' command
    client Foo        -ERR unknown subcommand 'Foo'. Try CLIENT HELP.
    Foo a b\0c        -ERR unknown command 'Foo', with args beginning with: 'a' 'b'
    SELECT -1         -ERR DB index is out of range
    WAIT 1 -1         -ERR timeout is negative`,
  'gets a truncated error for a long unknown command': `
    FOO a ${'x'.repeat(200)}  -ERR unknown command 'FOO', with args beginning with: 'a' '${'x'.repeat(124)}'
    FOO ${'x'.repeat(125)} b  -ERR unknown command 'FOO', with args beginning with: '${'x'.repeat(125)}'`,
  'can set only a printable ASCII name': `
    CLIENT GETNAME       $-1
    CLIENT SETNAME me    +OK
    CLIENT SETNAME \xe9  ${BAD_NAME}
    CLIENT GETNAME       "me"`,
  'gets an error for HELLO with invalid options': `
    HELLO 4               -NOPROTO unsupported protocol version
    HELLO 3 SETNAME       -ERR Syntax error in HELLO option 'SETNAME'
    HELLO 3 AUTH default  -ERR Syntax error in HELLO option 'AUTH'
    HELLO 3 FOO a b       -ERR Syntax error in HELLO option 'FOO'
    GET none              $-1`,
  'can AUTH as the default user with any password if no password is configured': `
    AUTH default any  +OK
    AUTH other any    ${WRONG_PASSWORD}
    AUTH default a b  -ERR syntax error
    AUTH any          -ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?`,
  'can use CONFIG GET, and CONFIG SET for notify-keyspace-events': `
    CONFIG GET DATAB* none                     *["databases" "16"]
    CONFIG SET Notify-Keyspace-Events EKA      +OK
    CONFIG GET notify-*                        *["notify-keyspace-events" "AKE"]
    CONFIG SET notify-keyspace-events Khg      +OK
    CONFIG SET notify-keyspace-events Q        -ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - Invalid event class character. Use 'Ag$lshzxeKEtmdn'.
    CONFIG SET notify-keyspace-events K foo 1  -ERR Unknown option or number of arguments for CONFIG SET - 'foo'
    CONFIG GET notify-*                        *["notify-keyspace-events" "ghK"]`,
})

describe('the session of a Redis client', () => {
  const redis = MemoryRedis.forEachTest()
  dialogues(redis, {
    'keeps its RESP version until HELLO switches it': `
      HELLO                     *${hello(2)}
      HELLO 3 SETNAME me        %${hello(3)}
      HELLO                     %${hello(3)}
      GET none; CLIENT GETNAME  _; "me"
      HELLO 2                   *${hello(2)}`,
    'returns to its initial state with RESET': `
      HELLO 3 SETNAME me                     %${hello(3)}
      SELECT 1; SET a 1                      +OK; +OK
      SUBSCRIBE news; MULTI                  >["subscribe" "news" :1]; +OK
      RESET                                  +RESET
      GET a; CLIENT GETNAME; PUBLISH news x  $-1; $-1; :0`,
    'rejects a whole CONFIG SET if one value is missing': `
      CONFIG SET notify-keyspace-events K notify-keyspace-events  -ERR Unknown option or number of arguments for CONFIG SET - 'notify-keyspace-events'
      CONFIG GET notify-*  *["notify-keyspace-events" ""]`,
    'gets the arity and key positions of a command from COMMAND INFO': `
      COMMAND INFO GET constructor  *[*["get" :2 *[+readonly] :1 :1 :1 *[] *[] *[] *[]] *-1]
      COMMAND INFO mset             *[*["mset" :-3 *[+write] :1 :-1 :2 *[] *[] *[] *[]]]
      COMMAND INFO ping             *[*["ping" :-1 *[] :0 :0 :0 *[] *[] *[] *[]]]`,
  })

  it('lists all commands for COMMAND INFO without arguments', async () => {
    const client = redis.client()
    const all = await client.say('COMMAND')
    assert.equal(await client.say('COMMAND INFO'), all)
    assert.equal(await client.say('COMMAND COUNT'), `:${all.match(/\["/g)?.length}`)
  })

  for (const login of ['AUTH secret', 'AUTH default secret', 'HELLO 2 AUTH default secret']) {
    it(`authenticates with "${login}" when a password is required`, async () => {
      const client = redis.client(redis.anotherServer({ password: 'secret' }))
      assert.equal(await client.say(login.replace('secret', 'wrong')), WRONG_PASSWORD)
      assert.match(await client.say('HELLO'), /^-NOAUTH HELLO must be called/)
      await client.say(login)
      assert.equal(await client.say(`EXISTS${' a'.repeat(20)}`), ':0')
      assert.equal(await client.say('RESET; PING'), '+RESET; -NOAUTH Authentication required.')
    })
  }

  it('cannot run FLUSHDB without redis.allowFlush', async () => {
    const client = redis.client(redis.anotherServer({ allowFlush: false }))
    assert.match(
      await client.say('SET a 1; FLUSHDB; GET a'),
      /^\+OK; -ERR .*redis\.allowFlush; "1"$/,
    )
  })

  it('is in CLIENT LIST until it ends', async () => {
    const first = redis.client()
    await first.say('CLIENT SETNAME first; SELECT 3; MULTI; GET a')
    redis.clock.tick(2999)
    const second = redis.client()
    const rest = 'sub=0 psub=0 ssub=0 lib-name= lib-ver=\n'
    const lines = [
      `id=1 addr=unix:0 laddr=unix:0 name=first age=2 db=3 multi=1 cmd=get user=default resp=2 idle=2 ${rest}`,
      `id=2 addr=unix:0 laddr=unix:0 name= age=0 db=0 multi=-1 cmd=client|list user=default resp=2 idle=0 ${rest}`,
    ]
    assert.equal(await second.say('CLIENT LIST'), `"${lines.join('')}"`)
    assert.equal(await first.say('QUIT; PING'), '+OK')
    assert.equal(await second.say('CLIENT LIST'), `"${lines[1]}"`)
  })

  it('gets only the requested sections of INFO', async () => {
    const client = redis.client()
    const sections = async (line: string) =>
      (await client.say(line)).match(/(?<=# )\w+/g)?.join(' ')
    const all = 'Server Clients Memory Persistence Stats Replication CPU Cluster Keyspace'
    assert.equal(await sections('INFO'), all)
    assert.equal(await sections('INFO everything'), all.replace('CPU', 'CPU Commandstats'))
    assert.equal(await sections('INFO STATS clients none'), 'Clients Stats')
    redis.clock.tick(2999)
    assert.match(await client.say('INFO server'), /\nuptime_in_seconds:2\r/)
  })

  it("gets the daemon's wall clock from TIME, even after a clock change", async () => {
    redis.clock.setSystemTime(2_000_003_600_250)
    assert.equal(await redis.client().say('TIME'), '*["2000003600" "250000"]')
  })
})
