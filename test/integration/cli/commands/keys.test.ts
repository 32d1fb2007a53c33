/** What each command for keys prints for a pipe, for people on a terminal, and with `--json`. */
import assert from 'node:assert/strict'
import { promptAtDaemon } from '../../../harness/prompt.ts'
import { describeEachMap } from '../../../harness/each-map.ts'
import { steady } from '../../../harness/typing.ts'

const WROTE = '{"dot":{},"token":"T","superseded":0}'
const CHANGED = '{"dot":{},"token":"T","superseded":1}'
const NOTHING = '{"token":"T","superseded":0}'

interface Step {
  line: string
  /** For a pipe; the exit code is 0 if it is absent. */
  out?: string
  err?: string
  code?: number
  /** Another try, on a terminal: what people are told there. */
  told?: string
}

/** One after the other, on one map. */
const SESSIONS: Record<string, Step[]> = {
  'string keys': [
    { line: 'put greeting hello', told: 'wrote greeting, 5 bytes' },
    { line: 'put greeting hello --json', out: `${CHANGED}\n` },
    { line: 'get greeting', out: 'hello', told: '' },
    { line: 'get greeting --hex', code: 2, err: 'KEY is not hexadecimal' },
    { line: 'type greeting', out: 'string\n' },
    { line: 'type greeting --json', out: '{"type":"string"}\n' },
    { line: 'ttl greeting', out: 'never expires\n' },
    { line: 'ttl greeting --json', out: '{"ttlMs":null}\n' },
    { line: 'expire greeting 1h', told: 'greeting expires in 1h' },
    { line: 'expire greeting 1h --json', out: `${CHANGED}\n` },
    { line: 'persist greeting', told: 'greeting does not expire' },
    { line: 'persist greeting --json', out: `${CHANGED}\n` },
    { line: 'ttl greeting', out: 'never expires\n' },
    { line: 'put lease mine --ttl 2h', told: 'wrote lease, 4 bytes; it expires in 2h' },
    { line: 'list', out: 'greeting\nlease\n' },
    { line: 'list --values', out: 'greeting\thello\nlease\tmine\n' },
    { line: 'list --hex --values 6c', out: '6c65617365\t6d696e65\n' },
    { line: 'list --limit 1', out: 'greeting\n' },
    { line: 'list --after greeting', out: 'lease\n' },
    { line: 'list --database 3', out: '' },
    { line: 'list zebra', out: '', told: 'there is no key with the prefix zebra' },
    { line: 'del lease --json', out: `${CHANGED}\n` },
    { line: 'del greeting', told: 'nothing to delete: greeting', code: 0 },
  ],
  'missing keys': [
    { line: 'get nobody', code: 3, err: 'the key is not in the map' },
    { line: 'get nobody/', code: 3, err: '"hearsay list nobody/" prints the keys with this' },
    { line: 'type nobody', code: 3, err: 'the key is not there' },
    { line: 'ttl nobody', code: 3, err: 'the key is not there' },
    { line: 'expire nobody 1h', code: 3, err: 'the key is not there: nobody' },
    { line: 'persist nobody', code: 3, err: 'the key is not there: nobody' },
    { line: 'persist nobody --json', code: 3, out: `${NOTHING}\n`, err: '"code":"NOT_FOUND"' },
    { line: 'del nobody', code: 3, err: 'nothing to delete: nobody' },
    { line: 'del nobody --json', code: 3, out: `${NOTHING}\n`, err: '"code":"NOT_FOUND"' },
    { line: 'hget nobody f', code: 3, err: 'the key is not in the map' },
    { line: 'smembers nobody', code: 3, err: 'NOT_FOUND' },
  ],
  'counter keys': [
    { line: 'incr visits 5', out: '5\n' },
    { line: 'incr visits', out: '6\n' },
    { line: 'decr visits 2', out: '4\n' },
    { line: 'decr visits', out: '3\n' },
    { line: 'incr visits --json', out: `${CHANGED.slice(0, -1)},"value":"4"}\n` },
    { line: 'type visits', out: 'counter\n' },
    { line: 'get visits', out: '4' },
    { line: 'put visits x --version-token Aa', code: 1, err: 'BAD_TOKEN' },
  ],
  'hash keys': [
    { line: 'hset anna name Anna city Bern', told: 'wrote 2 fields of anna, 0 new' },
    { line: 'hset anna age 7 --json', out: `[${WROTE.slice(0, -1)},"added":true}]\n` },
    { line: 'hget anna name', out: 'Anna' },
    {
      line: 'hget anna name --json',
      out: '{"field":"name","siblingCount":1,"kind":"register","value":"Anna"}\n',
    },
    { line: 'hget anna nothing', code: 3, err: 'the hash does not have this field' },
    { line: 'hincr anna age 4', out: '11\n' },
    { line: 'hincr anna age --json', out: `${CHANGED.slice(0, -1)},"value":"12"}\n` },
    { line: 'hgetall anna', out: 'age\t12\ncity\tBern\nname\tAnna\n' },
    { line: 'get anna', out: 'age\t12\ncity\tBern\nname\tAnna\n' },
    { line: 'list anna --values', out: 'anna\t(hash, 3 fields)\n' },
    { line: 'type anna --json', out: '{"type":"hash","size":3}\n' },
    { line: 'hdel anna city --json', out: `[${CHANGED}]\n` },
    { line: 'hdel anna city', code: 3, err: 'nothing to delete in anna: city' },
    { line: 'hdel anna city --json', code: 3, out: `[${NOTHING}]\n`, err: '"code":"NOT_FOUND"' },
    { line: 'hdel anna age' },
    {
      line: 'hgetall anna --json',
      out: '{"field":"name","siblingCount":1,"kind":"register","value":"Anna"}\n',
    },
  ],
  'set keys': [
    { line: 'sadd online anna ben', told: 'added 0 of 2 to online; the others were there' },
    { line: 'sadd online carla --json', out: `[${WROTE.slice(0, -1)},"added":true}]\n` },
    { line: 'smembers online', out: 'anna\nben\ncarla\n' },
    { line: 'get online', out: 'anna\nben\ncarla\n' },
    { line: 'sismember online anna', out: 'yes\n' },
    { line: 'sismember online dora', code: 3, out: 'no\n' },
    {
      line: 'sismember online dora --json',
      code: 3,
      out: '{"member":false,"completeness":{"state":"complete"}}\n',
    },
    { line: 'srem online ben --json', out: `[${CHANGED}]\n` },
    { line: 'srem online ben', code: 3, err: 'nothing to remove from online: ben' },
    { line: 'smembers online --json', out: '{"member":"anna"}\n{"member":"carla"}\n' },
    { line: 'type online --json', out: '{"type":"set","size":2}\n' },
  ],
}

describeEachMap('CLI commands for keys', (served) => {
  const { daemon, replace, type: hearsay } = promptAtDaemon(served)
  const onTerminal = (line: string) => hearsay(line, { terminals: ['out', 'err'] })

  for (const [what, steps] of Object.entries(SESSIONS)) {
    it(`print the right results, messages and exit codes for ${what}`, async () => {
      for (const { line, out = '', err = '', code = 0, told } of steps) {
        const shown = await hearsay(line)
        assert.equal(steady(shown.out), out, `${line}: ${shown.err}`)
        assert.equal(shown.code, code, `${line}: ${shown.err}`)
        if (err === '') assert.equal(shown.err, '', line)
        else assert.ok(shown.err.includes(err), `${line}: ${shown.err}`)
        if (told === undefined) continue
        const people = await onTerminal(line)
        if (told === '') assert.equal(people.err, '', line)
        else assert.ok(people.err.includes(told), `${line}: on a terminal: ${people.err}`)
      }
    })
  }

  it('escape a binary value on a terminal, and point out an empty one', async () => {
    await hearsay('put --hex 6b 00ff')
    const binary = await onTerminal('get k')
    assert.equal(binary.out, "$'\\x00\\xff'\n")
    assert.match(binary.err, /not plain text, so it is shown escaped/)
    await hearsay(['put', 'k', ''])
    assert.match((await onTerminal('get k')).err, /the value is empty/)
  })

  it('print a warning if the replica is not fully synced', async () => {
    await hearsay('put k v')
    for (const line of ['get k', 'list', 'del nobody']) {
      replace(daemon(), 'completeness', () => ({ state: 'complete-as-of', asOf: 0 }))
      assert.match((await hearsay(line)).err, /complete as of 1970-01-01T00:00:00.000Z/, line)
    }
    replace(daemon(), 'completeness', () => ({ state: 'syncing' }))
    for (const line of ['get k --allow-incomplete', 'list --allow-incomplete'])
      assert.match((await hearsay(line)).err, /still syncing/, line)
  })
})
