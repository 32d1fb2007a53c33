/** The files of the admin key and the recovery key, as people keep them (A15). */
import assert from 'node:assert/strict'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { certify, Lineage } from '../../../src/roster/records/lineage.ts'
import {
  formatAdminKey,
  formatLineage,
  formatRecoveryKey,
  hasKeyOf,
  parseAdminLineage,
  parsePrivateKey,
} from '../../../src/roster/files/private-key-file.ts'
import { prepareRecovery } from '../../../src/roster/admin/recovery.ts'
import { keyToText } from '../../../src/roster/records/signed.ts'
import { Machine } from './machines.ts'
import { decodeText } from '../../../src/util/decode-text.ts'

const withoutComments = (text: string): string => text.replaceAll(/^#.*\n/gm, '')
const withoutLineage = (text: string): string => text.replace(/^lineage:.*\n/m, '')

const WAYS: Record<string, (text: string) => string> = {
  unchanged: (text) => text,
  'without comments': withoutComments,
  indented: (text) => text.replaceAll(/^/gm, '\t '),
  'in capitals': (text) => text.toUpperCase(),
  'with CRLF and a byte order mark': (text) => `\uFEFF${text.replaceAll('\n', '\r\n')}`,
  'in UTF-16': (text) => decodeText(Buffer.from(`\uFEFF${text}`, 'utf16le')),
  'on one line': (text) => text.replaceAll('\n', ' '),
  'with a wrapped lineage': (text) =>
    text.replace(/(?<=lineage: )\w+/, (digits) => digits.replaceAll(/.{60}/g, '$&\n')),
  'wrapped at 72 columns': (text) => text.replaceAll(/.{72}/g, '$&\r\n  '),
}

async function secondKey() {
  const [first, key] = [await generateKeyPair('Ed25519'), await generateKeyPair('Ed25519')]
  const origin = new Lineage(keyToText(first.publicKey), [])
  const lineage = await origin.endorse(first, { admin: key, statements: 1 }, undefined, undefined)
  return { first, origin, key, lineage, file: formatAdminKey(key, lineage) }
}

async function recoveryFileOf({ admin, roster }: Machine): Promise<string> {
  const key = await generateKeyPair('Ed25519')
  const certificate = await certify(admin, keyToText(key.publicKey))
  return formatRecoveryKey(key) + formatLineage({ lineage: roster.lineage, certificate })
}

describe('a key file', () => {
  for (const [how, change] of Object.entries(WAYS)) {
    it(`works ${how}`, async () => {
      const { key, lineage, file } = await secondKey()
      const text = change(file)
      assert.ok((await parsePrivateKey(text))?.equals(key) && hasKeyOf(text, key.publicKey))
      assert.deepEqual(await parseAdminLineage(text, key), lineage)
      const hub = await Machine.found()
      const { base } = await prepareRecovery(hub.roster, change(await recoveryFileOf(hub)))
      assert.equal(base.lineage.origin, hub.roster.label)
    })
  }

  it('of 0.7.0 yields its lineage only while its comments are intact, and is otherwise reported as lacking or damaged', async () => {
    const { first, origin, key, lineage, file } = await secondKey()
    const encoded = Buffer.from(JSON.stringify(lineage.endorsements)).toString('base64url')
    const old = `${withoutLineage(file)}# lineage ${encoded}\n`
    assert.deepEqual(await parseAdminLineage(WAYS['indented']!(old), key), lineage)
    assert.deepEqual(
      await parseAdminLineage(withoutLineage(formatAdminKey(first, origin)), first),
      origin,
    )
    assert.equal(await parseAdminLineage(withoutComments(old), key), 'missing')
    assert.equal(await parseAdminLineage(old.toUpperCase(), key), 'damaged')
  })

  it('is refused with a lineage that is cut short, or belongs to another key or fleet', async () => {
    const { first, key, file } = await secondKey()
    assert.equal(await parseAdminLineage(withoutComments(file).slice(0, -9), key), 'damaged')
    assert.equal(await parseAdminLineage(file, first), 'damaged')
    assert.equal(hasKeyOf(file, first.publicKey), false)
    const { roster } = await Machine.found()
    await assert.rejects(
      prepareRecovery(roster, await recoveryFileOf(await Machine.found())),
      /another fleet/,
    )
    await assert.rejects(prepareRecovery(roster, 'password'), /damaged/)
  })

  it('of the recovery key is refused with an error that tells a missing lineage from a damaged one', async () => {
    const hub = await Machine.found()
    const file = await recoveryFileOf(hub)
    await assert.rejects(prepareRecovery(hub.roster, withoutLineage(file)), /lacks its line/)
    await assert.rejects(prepareRecovery(hub.roster, file.slice(0, -20)), /"lineage:" is damaged/)
  })

  it('of an admin key is not accepted as that of a recovery key, nor the reverse', async () => {
    const hub = await Machine.found()
    await assert.rejects(prepareRecovery(hub.roster, (await secondKey()).file), /is an admin key/)
    const file = await recoveryFileOf(hub)
    assert.equal(await parseAdminLineage(file, (await parsePrivateKey(file))!), 'damaged')
  })
})
