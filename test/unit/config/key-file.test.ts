import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setImmediate } from 'node:timers/promises'
import * as fc from 'fast-check'

import {
  formatNetworkKey,
  toHex,
  newNetworkKey,
  readKeptKeyFile,
  readKeyFile,
} from '../../../src/config/key-file.ts'
import { HearsayError } from '../../../src/errors.ts'

describe('network key files:', () => {
  let dir: string
  let file: string

  beforeEach(() => {
    dir = mkdtempSync(path.join(tmpdir(), 'hearsay-key-'))
    file = path.join(dir, 'net.key')
  })

  afterEach(() => rmSync(dir, { recursive: true }))

  function write(text: string, mode = 0o600): void {
    writeFileSync(file, text)
    chmodSync(file, mode)
  }

  function refusal(): string {
    let message = ''
    assert.throws(
      () => readKeyFile(file),
      (error) => {
        assert(error instanceof HearsayError, String(error))
        assert.equal(error.code, 'BAD_KEY_FILE')
        message = error.message.replaceAll(dir + path.sep, '')
        return true
      },
    )
    return message
  }

  const A = '0123456789abcdef'
  const good = [
    'version: 1',
    `cluster: ${A.repeat(2)}`,
    `fingerprint: ${A.repeat(4)}`,
    'secrets:',
    `  - ${A.repeat(4)}`,
  ]

  /** The good file with line `line` (from 1) replaced. */
  const withLine = (line: number, text: string) =>
    good.map((old, i) => (i === line - 1 ? text : old)).join('\n')

  it('a kept copy may have lost its line breaks, and may come from a pipe', () => {
    const text = formatNetworkKey(newNetworkKey())
    write(text)
    const key = readKeyFile(file)
    for (const space of ['', ' ']) {
      write(text.replaceAll('\n', space))
      assert.deepEqual(readKeptKeyFile(file), key)
    }
    const pipe = path.join(dir, 'pipe')
    execFileSync('mkfifo', [pipe])
    spawn('cp', [file, pipe])
    assert.deepEqual(readKeptKeyFile(pipe), key)
  })

  it('a kept copy on one line is refused if a digit is missing', () => {
    write(good.join(' ').slice(0, -1))
    assert.throws(() => readKeptKeyFile(file), /expected 64 hexadecimal digits, found 63/)
  })

  it('a key round-trips through writing and reading', () => {
    const key = newNetworkKey()
    write(formatNetworkKey(key))
    assert.deepEqual(
      Object.values(readKeyFile(file)).flat().map(toHex),
      Object.values(key).flat().map(toHex),
    )
    assert.equal(key.clusterId.length, 16)
    assert.equal(key.fingerprintKey.length, 32)
    assert.deepEqual(
      key.secrets.map((secret) => secret.length),
      [32],
    )
  })

  it('each generated file has a new secret', () => {
    assert.equal(
      new Set(Array.from({ length: 20 }, () => formatNetworkKey(newNetworkKey()))).size,
      20,
    )
  })

  it('a file can hold several secrets, and keeps their order', () => {
    const key = { ...newNetworkKey() }
    key.secrets = [randomBytes(32), randomBytes(32), randomBytes(32)]
    write(formatNetworkKey(key))
    assert.deepEqual(readKeyFile(file).secrets.map(toHex), key.secrets.map(toHex))
  })

  it('a secret that looks like a number is read as a string', () => {
    write(
      [
        'version: 1',
        `cluster: ${'1e'.repeat(16)}`,
        `fingerprint: ${'0'.repeat(64)}`,
        `secrets: [${'1'.repeat(30)}e${'1'.repeat(33)}]`,
      ].join('\n'),
    )
    const key = readKeyFile(file)
    assert.equal(toHex(key.clusterId), '1e'.repeat(16))
    assert.equal(toHex(key.fingerprintKey), '0'.repeat(64))
    assert.equal(toHex(key.secrets[0]), `${'1'.repeat(30)}e${'1'.repeat(33)}`)
  })

  describe('the parser rejects', () => {
    it('a file that others can read or change', () => {
      for (const mode of [0o644, 0o640, 0o620, 0o601]) {
        write(good.join('\n'), mode)
        assert.match(refusal(), /^net\.key: its mode is 06\d\d, .*run "chmod 600 net\.key"/)
      }
      write(good.join('\n'), 0o400)
      readKeyFile(file)
    })

    it('a missing file', () => {
      assert.match(refusal(), /^net\.key: no such file or directory; "hearsay network-key > FILE"/)
    })

    it('a directory', () => {
      file = dir
      assert.match(refusal(), /not a regular file$/)
    })

    it('a file that is not a key file', () => {
      write('hello')
      assert.match(refusal(), /^net\.key:1: not a network key/)
      write('')
      assert.match(refusal(), /^net\.key:1: not a network key/)
      write(Buffer.from([0xff, 0xfe]).toString('latin1'))
      assert.match(refusal(), /^net\.key:/)
    })

    it('malformed YAML', () => {
      write('version: [1')
      assert.match(refusal(), /^net\.key:1:\d+: /)
    })

    it('an unsupported format version', () => {
      write(withLine(1, 'version: 2'))
      assert.match(
        refusal(),
        /^net\.key:1: version: expected 1; a file of a later version needs a later hearsay$/,
      )
    })

    it('a secret with too few digits, too many, or none', () => {
      write(withLine(2, 'cluster: abc'))
      assert.equal(
        refusal(),
        'net.key:2: cluster: expected 32 hexadecimal digits, found 3 characters',
      )
      write(withLine(2, '# gone'))
      assert.match(refusal(), /^net\.key:\d: cluster: expected 32 hexadecimal digits, found none$/)
      write(withLine(3, `fingerprint: ${A.repeat(5)}`))
      assert.match(refusal(), /^net\.key:3: fingerprint: .*found 80 characters$/)
    })

    it('an invalid secret, without showing it', () => {
      const secret = `z${A.repeat(4).slice(1)}`
      write(withLine(5, `  - ${secret}`))
      const message = refusal()
      assert.equal(
        message,
        'net.key:5: secrets.0: expected 64 hexadecimal digits, found another character among them',
      )
    })

    it('a list with no secret or with more than four', () => {
      write(`${good.slice(0, 3).join('\n')}\nsecrets: []`)
      assert.match(refusal(), /^net\.key:4: secrets: expected a list of 1 to 4 secrets$/)
      write(`${good.join('\n')}\n${`  - ${A.repeat(4)}\n`.repeat(4)}`)
      assert.match(refusal(), /secrets: expected a list of 1 to 4 secrets$/)
    })

    it('any corrupt file, without showing a secret', async () => {
      const secret = 'c0ffee'.repeat(10).slice(0, 32) + A.repeat(2)
      const text = withLine(5, `  - ${secret}`)
      const spoilt = fc.record({
        at: fc.nat(text.length),
        gone: fc.nat(40),
        put: fc.constantFrom(
          '',
          ':',
          ': ',
          '\n',
          '*',
          '&',
          '!',
          '- ',
          '"',
          '{',
          '[',
          '\u00a0',
          '\t',
          '%',
          '? ',
        ),
      })
      await fc.assert(
        fc.property(spoilt, ({ at, gone, put }) => {
          write(text.slice(0, at) + put + text.slice(at + gone))
          try {
            readKeyFile(file)
          } catch (error) {
            assert(error instanceof HearsayError, String(error))
            assert(!/c0ffee|offee/.test(error.message), error.message)
          }
        }),
        { seed: 26, numRuns: 300 },
      )
      const warnings: string[] = []
      const listen = (warning: Error) => warnings.push(warning.message)
      process.on('warning', listen)
      for (const wrong of [
        `${secret}: x`,
        `- !${secret} x`,
        `- *${secret}`,
        `a: ${secret}: b`,
        `? [${secret}]`,
      ]) {
        write(wrong)
        assert(!refusal().includes('c0ffee'), refusal())
      }
      await setImmediate()
      process.off('warning', listen)
      assert.deepEqual(warnings, [])
    })

    it('an unknown field', () => {
      write(`${good.join('\n')}\nsecret: ${A}`)
      assert.equal(refusal(), 'net.key:6: unknown key; did you mean secrets?')
    })
  })

  it('the error for a missing cluster id states the required number of digits', () => {
    write(good.filter((line) => !line.startsWith('cluster')).join('\n'))
    assert.equal(refusal(), 'net.key:1: cluster: expected 32 hexadecimal digits, found none')
  })

  it('the error "not a directory" does not suggest generating a new key', () => {
    write('')
    file = path.join(file, 'inner')
    assert.equal(refusal(), 'net.key/inner: not a directory')
  })
})
