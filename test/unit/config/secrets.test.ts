/** No message shows a secret, wherever a key is given, whatever its file contains, and however it is damaged. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import * as fc from 'fast-check'

import {
  formatNetworkKey,
  toHex,
  newNetworkKey,
  readKeyFile,
} from '../../../src/config/key-file.ts'
import { resolveConfig } from '../../../src/config/resolve.ts'
import { maskSecrets } from '../../../src/config/secrets.ts'
import { environmentWarnings } from '../../../src/config/variables.ts'

/** The test looks for pieces of this length. */
const PIECE = 16

describe('error messages do not reveal secrets', () => {
  let dir: string
  before(() => (dir = mkdtempSync(path.join(tmpdir(), 'hs-secrets-'))))
  after(() => rmSync(dir, { recursive: true }))

  const key = newNetworkKey()
  const secret = toHex(key.secrets[0])
  const at = { root: false, home: '/home/ann', hostname: 'edge-7', platform: 'linux' }

  function check(task: () => unknown): string {
    let said = ''
    try {
      said = String(task())
    } catch (error) {
      said = (error as Error).message
    }
    for (let from = 0; from + PIECE <= secret.length; from++) {
      assert(!said.includes(secret.slice(from, from + PIECE)), said)
    }
    return said
  }

  it("if a secret is given instead of its file's path", () => {
    for (const given of [secret, formatNetworkKey(key), `"${secret}"`, `${secret}\r`]) {
      assert.match(
        check(() => readKeyFile(given)),
        /this seems to be the key itself/,
      )
      for (const name of ['HEARSAY_NETWORK_KEY', 'HEARSAY_CONFIG', 'HEARSAY_FIRST']) {
        const env = { [name]: given }
        check(() => resolveConfig({ at: { ...at, env } }).listen)
        check(() => environmentWarnings(env))
      }
    }
  })

  it('if a secret occurs several times in one message', () => {
    assert.equal(maskSecrets(`neither ${secret} nor ${secret}`), 'neither … nor …')
  })

  it('if a corrupt key file is loaded, even as the config file', async () => {
    const file = path.join(dir, 'key')
    const text = formatNetworkKey(key)
    const spoilt = fc.record({
      from: fc.constantFrom(0, text.indexOf('secrets:'), text.indexOf(secret)),
      at: fc.nat(text.length),
      gone: fc.nat(40),
      put: fc.constantFrom('', ':', ': ', '\n', '*', '&', '!', '- ', '"', '{', '[', '\t', '%', '|'),
    })
    await fc.assert(
      fc.property(spoilt, (how) => {
        const begin = text.slice(how.from, how.at)
        writeFileSync(file, begin + how.put + text.slice(how.at + how.gone), { mode: 0o600 })
        check(() => readKeyFile(file).clusterId.length)
        check(() => resolveConfig({ file, at: { ...at, env: {} } }).listen)
      }),
      { seed: 26, numRuns: 300 },
    )
  })
})
