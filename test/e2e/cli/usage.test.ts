/** Commands that are typed wrong. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import path from 'node:path'

import { InProcessHome } from '../../harness/in-process.ts'
import type { Program } from '../../harness/cli.ts'

describe('a usage error (exit code 2, hint on stderr)', function () {
  let home: InProcessHome

  beforeEach(() => {
    home = new InProcessHome()
  })

  afterEach(() => home.close())

  const cases: [what: string, program: Program, args: string[], hint: RegExp][] = [
    ['a missing command', 'hearsay', [], /Usage: hearsay/],
    [
      'a misspelt command',
      'hearsay',
      ['sttus'],
      /unknown command 'sttus'\n\(Did you mean status\?\)/,
    ],
    [
      'a missing value',
      'hearsay',
      ['put', 'k'],
      /missing required argument 'value'\n\("-" as the value reads it/,
    ],
    ['a missing key', 'hearsay', ['get'], /missing required argument 'key'/],
    [
      'a missing argument, with the usage line',
      'hearsay',
      ['put', 'k'],
      /\nusage: hearsay put\|set \[options\] <key> <value>\n/,
    ],
    ['an extra argument', 'hearsay', ['get', 'a', 'b'], /too many arguments/],
    [
      'an unquoted value with spaces',
      'hearsay',
      ['put', 'a', 'b', 'c'],
      /\(a value with spaces needs quotes around it\)/,
    ],
    [
      'a value that begins with a dash',
      'hearsay',
      ['put', 'a', '-b'],
      /\(write text that begins with a dash after --: put -- …\)/,
    ],
    [
      '--prefix on get',
      'hearsay',
      ['get', '--prefix', 'a'],
      /\("list" and "watch" take a prefix\)/,
    ],
    [
      'the -recurse flag of Consul',
      'hearsay',
      ['get', '-recurse', 'a'],
      /\("list" and "watch" take a prefix\)/,
    ],
    [
      'the kv command of Consul',
      'hearsay',
      ['kv', 'put', 'a'],
      /'kv'\n\("put", "get", "del" and "list" read and write/,
    ],
    ['the unknown command stop', 'hearsay', ['stop'], /'stop'\n\(Ctrl-C stops a daemon/],
    [
      'the unknown command info',
      'hearsay',
      ['info'],
      /'info'\n\("status" shows the health of the daemon\)/,
    ],
    [
      'a help topic used as a command',
      'hearsay',
      ['lease', 'a'],
      /\("hearsay help lease" explains lease\)/,
    ],
    [
      'a fractional increment',
      'hearsay',
      ['incr', 'a', '1.5'],
      /N: expected an integer, found 1\.5/,
    ],
    [
      'a hash field without a value',
      'hearsay',
      ['hset', 'a', 'f', 'v', 'g'],
      /the field g has no value/,
    ],
    [
      'an expiry without a unit',
      'hearsay',
      ['expire', 'a', '5'],
      /TIME: expected a duration.*5s is seconds/,
    ],
    [
      'an invalid choice',
      'hearsay',
      ['removals', 'no'],
      /: value 'no' is invalid for argument 'decision'\. Allowed/,
    ],
    [
      'a misspelt subcommand',
      'hearsay',
      ['allow', 'ad'],
      /unknown command 'ad'\n\(Did you mean add\?\)/,
    ],
    [
      'an empty socket path',
      'hearsay',
      ['get', 'a', '--socket', ''],
      /--socket: the path is empty/,
    ],
    [
      'one version token for two keys',
      'hearsay',
      ['del', 'a', 'b', '--version-token', 'x'],
      /--version-token: a token belongs to one key/,
    ],
    ['an abbreviated option', 'hearsay', ['get', '--al', 'a'], /unknown option '--al'/],
    ['conflicting encodings', 'hearsay', ['get', 'a', '--hex', '--base64'], /cannot be used with/],
    [
      'an odd number of hex digits',
      'hearsay',
      ['get', 'abc', '--hex'],
      /KEY is not hexadecimal, two digits a byte: abc/,
    ],
    [
      'a value that is not hexadecimal',
      'hearsay',
      ['put', 'ab', 'xy', '--hex'],
      /VALUE is not hexadecimal/,
    ],
    ['an invalid base64 character', 'hearsay', ['get', 'a?', '--base64'], /KEY is not base64/],
    ['non-canonical base64', 'hearsay', ['get', 'AB', '--base64'], /KEY is not base64/],
    [
      'a TTL that is not a duration',
      'hearsay',
      ['put', 'a', 'b', '--ttl', '5'],
      /--ttl: expected a duration such as 90s or 24h, found 5/,
    ],
    [
      'a TTL without a unit, with a suggestion',
      'hearsay',
      ['put', 'a', 'b', '--ttl', '5'],
      /found 5, which lacks a unit: 5s is seconds/,
    ],
    ['a TTL of zero', 'hearsay', ['put', 'a', 'b', '--ttl', '0s'], /--ttl: expected a duration/],
    [
      'a TTL above the maximum',
      'hearsay',
      ['put', 'a', 'b', '--ttl', '9000000d'],
      /--ttl: expected a duration of at most/,
    ],
    [
      'an invalid duration',
      'hearsay',
      ['get', 'a', '--max-staleness', 'x'],
      /--max-staleness: expected milliseconds, or a duration such as 2s, found x/,
    ],
    [
      'a timeout above the maximum',
      'hearsay',
      ['get', 'a', '--after', 'b', '--timeout', '2m'],
      /--timeout: .*at most 1m, found 2m/,
    ],
    [
      'a non-numeric limit',
      'hearsay',
      ['list', '--limit', 'many'],
      /--limit: expected an integer from 1, found many/,
    ],
    ['a limit of zero', 'hearsay', ['list', '--limit', '0'], /--limit: expected/],
    ['an unexpected argument', 'hearsayd', ['serve'], /too many arguments/],
    [
      'a misspelt option',
      'hearsayd',
      ['--dta', 'x'],
      /unknown option '--dta'\n\(Did you mean --data\?\)/,
    ],
    [
      'an unknown log level',
      'hearsayd',
      ['--log-level', 'loud'],
      /Allowed choices are trace, debug/,
    ],
    [
      'a listen address without a host',
      'hearsayd',
      ['--listen', ':4001'],
      /--listen: expected an address such as .*, found :4001/,
    ],
    ['a name with a space', 'hearsayd', ['--name', 'a b'], /--name: expected a name/],
  ]
  for (const [what, program, args, hint] of cases) {
    it(`is reported for ${what}: "${[program, ...args].join(' ')}"`, async () => {
      const { code, out, err } = await (program === 'hearsay'
        ? home.hearsay(...args)
        : home.run(program, args))
      assert.match(err, hint)
      assert.deepEqual([code, out], [2, ''])
    })
  }

  it('is reported for a key that is not UTF-8', () => {
    // Only a shell can pass such an argument.
    const bin = path.resolve('bin/hearsay')
    const script = `exec "$0" "$1" get "$(printf '\\377')"`
    const ran = spawnSync('sh', ['-c', script, process.execPath, bin], { encoding: 'utf8' })
    assert.match(ran.stderr, /KEY is not valid UTF-8 text; give it with --hex/)
    assert.equal(ran.status, 2)
  })
})
