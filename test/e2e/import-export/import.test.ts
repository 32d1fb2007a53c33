/**
 * `hearsay import` with a real daemon: what it writes, what it does not change, and how to continue an import that was
 * interrupted.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'

import { homeWithDaemon } from '../../harness/cli.ts'
import { InProcessHome } from '../../harness/in-process.ts'

const line = (key: string, more: object = {}) => `${JSON.stringify({ key, value: key, ...more })}\n`

describe('import', function () {
  const { home } = homeWithDaemon(this, new InProcessHome())

  function file(name: string, content: string | Uint8Array): string {
    writeFileSync(home.path(name), content)
    return name
  }

  it('skips an expired value, and does not overwrite the current value of that key', async () => {
    await home.ok('put', 'lease/x', 'held now', '--ttl', '1h')
    const night = file(
      'night.ndjson',
      line('lease/x', { expiresAt: 1760000000000 }) + line('other'),
    )
    const { code, err } = await home.hearsay('import', night)
    assert.match(err, /left out: 1 expired value\n.*imported 1 key,/)
    assert.equal(code, 0)
    assert.equal(await home.ok('get', 'lease/x'), 'held now')
  })

  it('reports the failing line, and resumes with --from-line', async () => {
    const [good, more] = [line('go/1') + line('go/2'), line('go/4')]
    file('go.ndjson', `${good}{"key":"go/3","value":"3","ttl":1000}\n${more}`)
    const { code, err } = await home.hearsay('import', 'go.ndjson')
    assert.match(err, /go\.ndjson:3: unknown field "ttl".*imported before this line: 2 keys/)
    assert.match(err, /correct the line and import again with --from-line 3/)
    assert.equal(code, 1)
    assert.equal(await home.ok('list', 'go/'), 'go/1\ngo/2\n')
    file('go.ndjson', good + line('go/3') + more)
    const rest = await home.hearsay('import', 'go.ndjson', '--from-line', '3', '--json')
    assert.deepEqual(JSON.parse(rest.out), {
      keys: 2,
      lines: 4,
      form: 'JSON of hearsay',
      expired: 0,
    })
    assert.equal(await home.ok('list', 'go/'), 'go/1\ngo/2\ngo/3\ngo/4\n')
  })

  it('replaces a key, even one with more siblings than a version token can encode', async () => {
    const siblings = Array.from({ length: 300 }, (_, n) => ({ value: `v${n}` }))
    file('many.ndjson', `${JSON.stringify({ key: 'many', siblings })}\n`)
    for (let again = 0; again < 2; again++) {
      await home.ok('import', 'many.ndjson')
      const listed = JSON.parse(await home.ok('list', 'many', '--json')) as { siblingCount: number }
      assert.equal(listed.siblingCount, 300)
    }
  })

  it('previews a gzipped Consul export with --dry-run, and imports it', async () => {
    const consul = [
      { key: 'moved/color', flags: 0, value: 'Ymx1ZQ==' },
      { key: 'moved/empty', flags: 0, value: '' },
    ]
    file('consul.json.gz', gzipSync(JSON.stringify(consul, undefined, '\t')))
    const shown = await home.hearsay('import', '--dry-run', 'consul.json.gz')
    assert.equal(shown.out, 'moved/color\nmoved/empty\n')
    assert.match(shown.err, /would import 2 keys, read as an export of Consul/)
    assert.equal(await home.ok('list', 'moved/'), '')
    await home.ok('import', 'consul.json.gz')
    assert.equal(await home.ok('get', 'moved/color'), 'blue')
  })

  it('imports nothing of a .env file that has a bad line', async () => {
    file('.env', 'ENV_A=1\nENV_B=$HOME\n')
    const { code, err } = await home.hearsay('import', '.env')
    assert.match(err, /\.env:2: the value of ENV_B has a \$.*; nothing was imported \(BAD_IMPORT/)
    assert.equal(code, 1)
    assert.equal(await home.ok('list', 'ENV_'), '')
  })
})
