/** `hearsay import` of files that exceed the limit for a key, or that of 16 MiB for a value. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { describeOneMap } from '../../harness/each-map.ts'
import { useFileCommands } from '../../harness/file-commands.ts'

const LONG = 'k'.repeat(1020)

describeOneMap('hearsay import, with or without --dry-run,', (served) => {
  const { disk, hearsay, map } = useFileCommands(served)
  const oversized: [what: string, content: string, flags: string, message: RegExp][] = [
    ['an overlong YAML key path', `a: 1\n${LONG}: { port: 1 }\n`, '', /the key has 1025 bytes/],
    [
      'a key that --prefix makes too long',
      `a=1\n${LONG}=1\n`,
      ' --prefix shop/',
      /the key has 1025 bytes/,
    ],
    [
      'a CSV row whose key and column name together exceed the key size limit',
      `id\n${LONG}\na\n`,
      ' --key id',
      /together have \d+ bytes/,
    ],
    ['an oversized value', `a=1\nb=${'v'.repeat(2 ** 24 + 1)}`, '', /value has 16777217 bytes/],
    [
      'an oversized CSV cell',
      `id,b\n1,${'v'.repeat(2 ** 24 + 1)}`,
      ' --key id',
      /value has 16777217/,
    ],
  ]
  for (const [what, content, flags, message] of oversized) {
    it(`rejects the whole file if it contains ${what}`, async () => {
      writeFileSync(disk.at('file'), content)
      for (const command of ['import', 'import --dry-run']) {
        const { code, err } = await hearsay(`${command} ~/file${flags}`)
        assert.match(err, /^hearsay: ~\/file:2: .*; nothing was imported/)
        assert.match(err, message)
        assert.deepEqual([code, map()], [1, {}])
      }
    })
  }
})
