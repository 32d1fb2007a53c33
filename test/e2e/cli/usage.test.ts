/** Commands that are typed wrong. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import path from 'node:path'

import { InProcessHome } from '../../harness/in-process.ts'
import type { Program } from '../../harness/cli.ts'

describe('wrong usage is exit code 2, with a hint on standard error and nothing on standard output', function () {
  let home: InProcessHome

  beforeEach(() => {
    home = new InProcessHome()
  })

  afterEach(() => home.close())

  const cases: [program: Program, args: string[], hint: RegExp][] = [
    ['hearsay', [], /Usage: hearsay/],
    ['hearsay', ['sttus'], /unknown command 'sttus'\n\(Did you mean status\?\)/],
    ['hearsay', ['put', 'k'], /missing required argument 'value'\n\("-" as the value reads it/],
    ['hearsay', ['get'], /missing required argument 'key'/],
    ['hearsay', ['put', 'k'], /\nusage: hearsay put\|set \[options\] <key> <value>\n/],
    ['hearsay', ['get', 'a', 'b'], /too many arguments/],
    ['hearsay', ['put', 'a', 'b', 'c'], /\(a value with spaces needs quotes around it\)/],
    ['hearsay', ['put', 'a', '-b'], /\(write text that begins with a dash after --: put -- …\)/],
    ['hearsay', ['get', '--prefix', 'a'], /\("list" and "watch" take a prefix\)/],
    ['hearsay', ['get', '-recurse', 'a'], /\("list" and "watch" take a prefix\)/],
    ['hearsay', ['kv', 'put', 'a'], /'kv'\n\("put", "get", "del" and "list" read and write/],
    ['hearsay', ['stop'], /'stop'\n\(Ctrl-C stops a daemon/],
    ['hearsay', ['info'], /'info'\n\("status" shows the health of the daemon\)/],
    ['hearsay', ['lease', 'a'], /\("hearsay help lease" explains lease\)/],
    ['hearsay', ['incr', 'a', '1.5'], /N: expected an integer, found 1\.5/],
    ['hearsay', ['hset', 'a', 'f', 'v', 'g'], /the field g has no value/],
    ['hearsay', ['expire', 'a', '5'], /TIME: expected a duration.*5s is seconds/],
    ['hearsay', ['removals', 'no'], /: value 'no' is invalid for argument 'decision'\. Allowed/],
    ['hearsay', ['allow', 'ad'], /unknown command 'ad'\n\(Did you mean add\?\)/],
    ['hearsay', ['get', 'a', '--socket', ''], /--socket: the path is empty/],
    [
      'hearsay',
      ['del', 'a', 'b', '--version-token', 'x'],
      /--version-token: a token belongs to one key/,
    ],
    ['hearsay', ['get', '--al', 'a'], /unknown option '--al'/],
    ['hearsay', ['get', 'a', '--hex', '--base64'], /cannot be used with/],
    ['hearsay', ['get', 'abc', '--hex'], /KEY is not hexadecimal, two digits a byte: abc/],
    ['hearsay', ['put', 'ab', 'xy', '--hex'], /VALUE is not hexadecimal/],
    ['hearsay', ['get', 'a?', '--base64'], /KEY is not base64/],
    ['hearsay', ['get', 'AB', '--base64'], /KEY is not base64/],
    [
      'hearsay',
      ['put', 'a', 'b', '--ttl', '5'],
      /--ttl: expected a duration such as 90s or 24h, found 5/,
    ],
    ['hearsay', ['put', 'a', 'b', '--ttl', '5'], /found 5, which lacks a unit: 5s is seconds/],
    ['hearsay', ['put', 'a', 'b', '--ttl', '0s'], /--ttl: expected a duration/],
    ['hearsay', ['put', 'a', 'b', '--ttl', '9000000d'], /--ttl: expected a duration of at most/],
    [
      'hearsay',
      ['get', 'a', '--max-staleness', 'x'],
      /--max-staleness: expected milliseconds, or a duration such as 2s, found x/,
    ],
    [
      'hearsay',
      ['get', 'a', '--after', 'b', '--timeout', '2m'],
      /--timeout: .*at most 1m, found 2m/,
    ],
    ['hearsay', ['list', '--limit', 'many'], /--limit: expected an integer from 1, found many/],
    ['hearsay', ['list', '--limit', '0'], /--limit: expected/],
    ['hearsayd', ['serve'], /too many arguments/],
    ['hearsayd', ['--dta', 'x'], /unknown option '--dta'\n\(Did you mean --data\?\)/],
    ['hearsayd', ['--log-level', 'loud'], /Allowed choices are trace, debug/],
    ['hearsayd', ['--listen', ':4001'], /--listen: expected an address such as .*, found :4001/],
    ['hearsayd', ['--name', 'a b'], /--name: expected a name/],
  ]
  for (const [program, args, hint] of cases) {
    it([program, ...args].join(' '), async () => {
      const { code, out, err } = await (program === 'hearsay'
        ? home.hearsay(...args)
        : home.run(program, args))
      assert.match(err, hint)
      assert.deepEqual([code, out], [2, ''])
    })
  }

  it('a key that is not UTF-8', () => {
    // Only a shell can pass such an argument.
    const bin = path.resolve('bin/hearsay')
    const script = `exec "$0" "$1" get "$(printf '\\377')"`
    const ran = spawnSync('sh', ['-c', script, process.execPath, bin], { encoding: 'utf8' })
    assert.match(ran.stderr, /KEY is not valid UTF-8 text; give it with --hex/)
    assert.equal(ran.status, 2)
  })
})
