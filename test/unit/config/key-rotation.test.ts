import assert from 'node:assert/strict'
import {
  chmodSync,
  chownSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

import {
  formatNetworkKey,
  toHex,
  newNetworkKey,
  readKeyFile,
} from '../../../src/config/key-file.ts'
import { rotateKeyFile } from '../../../src/config/key-rotation.ts'
import { publicIdOfSecret } from '../../../src/net/admission/admission.ts'

describe('rotation of a key file', () => {
  let dir: string
  let file: string
  const secrets = (): string[] => readKeyFile(file).secrets.map(toHex)

  beforeEach(() => {
    dir = mkdtempSync(path.join(tmpdir(), 'hearsay-rotation-'))
    file = path.join(dir, 'net.key')
    writeFileSync(file, formatNetworkKey(newNetworkKey()), { mode: 0o600 })
  })

  afterEach(() => rmSync(dir, { recursive: true }))

  it('replaces the secret in steps, and consecutive files always share a secret', async () => {
    const files = [secrets()]
    const [old] = readKeyFile(file).secrets
    for (let step = 1; step <= 3; step++) {
      const taken = await rotateKeyFile(file)
      assert.equal(taken.step, step)
      assert.equal(taken.old, publicIdOfSecret(old))
      assert.deepEqual(taken.labels, readKeyFile(file).secrets.map(publicIdOfSecret))
      files.push(secrets())
    }
    const [a, b] = files[1]!
    assert.notEqual(a, b)
    assert.deepEqual(files, [[a], [a, b], [b, a], [b]])
    for (let i = 1; i < files.length; i++) {
      const [before, after] = [files[i - 1]!, files[i]!]
      // A peer that connects offers all its secrets, so whichever peer connects, it finds one that the other accepts.
      assert.ok(before.some((secret) => after.includes(secret)))
    }
  })

  it('leaves the file unchanged if it cannot be written', async () => {
    const before = readFileSync(file, 'utf8')
    // In the place where the new file is written first.
    mkdirSync(`${file}.tmp-${process.pid}`)
    const refusal = { code: 'BAD_KEY_FILE', message: /net\.key was not changed: / }
    await assert.rejects(rotateKeyFile(file), refusal)
    assert.equal(readFileSync(file, 'utf8'), before)
  })

  it('can start again after a completed rotation', async () => {
    for (let step = 0; step < 3; step++) await rotateKeyFile(file)
    const [before] = secrets()
    assert.equal((await rotateKeyFile(file)).step, 1)
    assert.equal(secrets()[0], before)
  })

  it('preserves the group and mode of a file owned by root', async function () {
    if (process.getuid?.() !== 0) this.skip()
    chownSync(file, 0, 2000)
    chmodSync(file, 0o640)
    const umask = process.umask(0o077)
    await rotateKeyFile(file).finally(() => process.umask(umask))
    const { gid, mode } = statSync(file)
    assert.deepEqual([gid, mode & 0o777], [2000, 0o640])
  })

  it('preserves the cluster id, comments, file permissions and a symlink to the file', async () => {
    writeFileSync(file, `# of the north\n${readFileSync(file, 'utf8')}# the end\n`)
    chmodSync(file, 0o400)
    const link = path.join(dir, 'link.key')
    symlinkSync('net.key', link)
    const before = readKeyFile(file)
    await rotateKeyFile(link)
    assert.ok(lstatSync(link).isSymbolicLink())
    assert.equal(statSync(file).mode & 0o777, 0o400)
    const text = readFileSync(file, 'utf8')
    for (const kept of ['# of the north', '# the end', '# These two never change.'])
      assert.ok(text.includes(kept))
    const after = readKeyFile(file)
    assert.deepEqual(after.clusterId, before.clusterId)
    assert.deepEqual(after.fingerprintKey, before.fingerprintKey)
    assert.deepEqual(readdirSync(dir).sort(), ['link.key', 'net.key'])
  })

  it('accepts a file in UTF-16, or with CR line endings', async () => {
    const good = readFileSync(file, 'utf8')
    const { clusterId } = readKeyFile(file)
    for (const text of [Buffer.from(`\ufeff${good}`, 'utf16le'), good.replaceAll('\n', '\r')]) {
      writeFileSync(file, text)
      assert.equal((await rotateKeyFile(file)).step, 1)
      assert.deepEqual(readKeyFile(file).clusterId, clusterId)
    }
  })

  it('rejects a file whose number of secrets contradicts its "rotation" field, and does not change it', async () => {
    const good = readFileSync(file, 'utf8')
    const more = `  - ${'ab'.repeat(32)}\n`
    for (const text of [
      `${good}${more}`,
      `${good}rotation: used\n`,
      `${good}${more}${more}rotation: added\n`,
    ]) {
      writeFileSync(file, text)
      await assert.rejects(rotateKeyFile(file), { code: 'BAD_KEY_FILE', message: /which step/ })
      assert.equal(readFileSync(file, 'utf8'), text)
    }
    writeFileSync(file, `${good}rotation: soon\n`)
    await assert.rejects(rotateKeyFile(file), /rotation: expected added or used/)
    await assert.rejects(rotateKeyFile(path.join(dir, 'nowhere')), { code: 'BAD_KEY_FILE' })
  })
})
