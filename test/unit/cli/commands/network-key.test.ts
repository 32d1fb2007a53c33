/** What `hearsay network-key` and its subcommands print. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import path from 'node:path'

import { formatNetworkKey, newNetworkKey, readKeyFile } from '../../../../src/config/key-file.ts'
import { publicIdOfSecret } from '../../../../src/net/admission/admission.ts'
import { useCannedDaemon } from '../../../harness/canned-daemon.ts'
import { PretendedProcess } from '../../../harness/pretended-process.ts'
import { useReplacements } from '../../../harness/replacements.ts'
import { printed } from '../../../harness/typing.ts'

describe('hearsay network-key', () => {
  const daemon = useCannedDaemon()
  const replace = useReplacements()
  const members = [{ peer: 'B', name: 'b', state: 'linked', addresses: [] }]
  const same = { labels: ['new', 'old'], peers: [{ peer: 'B', labels: ['new', 'old'] }] }
  const SAME = 'this daemon: uses new, accepts old\nb: uses new, accepts old\n'
  let file: string

  beforeEach(() => {
    file = path.join(daemon.dir, 'fleet.key')
    fs.writeFileSync(file, formatNetworkKey(newNetworkKey()), { mode: 0o600 })
    daemon.answers['/v1/members'] = { members }
    daemon.answers['/v1/network-key'] = same
  })

  const labels = () => readKeyFile(file).secrets.map(publicIdOfSecret)

  /** Standard output has the descriptor of `target`. */
  async function newKey(target: string, mode: string, own = new PretendedProcess('pipes')) {
    fs.chmodSync(target, mode)
    own.stdout.fd = fs.openSync(target, 'r')
    const { out, err } = await daemon.type('network-key', own)
    fs.closeSync(own.stdout.fd)
    assert.match(out, /^# The network key[^]*\nsecrets:\n {2}- [0-9a-f]{64}\n$/)
    return { mode: (fs.statSync(target).mode & 0o777).toString(8), err }
  }

  it('restricts the permissions of a new key file, unless they are restricted already', async () => {
    assert.deepEqual(await newKey(file, '644'), { mode: '600', err: '' })
    assert.deepEqual(await newKey(file, '400'), { mode: '400', err: '' })
  })

  it("warns if it cannot restrict the file's permissions", async () => {
    replace(fs, 'fchmodSync', () => {
      throw new Error('EPERM')
    })
    assert.match((await newKey(file, '644')).err, /other users can read the file .* chmod 600/)
  })

  it('warns that the new key is not saved, and changes no file permissions, if stdout is a terminal', async () => {
    const { mode, err } = await newKey(daemon.dir, '755', new PretendedProcess('terminal'))
    assert.equal(mode, '755')
    assert.match(err, /^hearsay: this key is not saved anywhere/)
  })

  it('rotate says after each step what to do next', async () => {
    const rotate = async () => printed(await daemon.type(`network-key rotate ${file}`))
    const copy =
      '\n\nNow copy the file to every machine, and run there:  hearsay network-key reload\n'
    const next = `${copy}When "hearsay network-key status" ends with exit code 0 on every machine, take the next step:\n  hearsay network-key rotate ${file}\n`
    const first = await rotate()
    const [old, fresh] = labels()
    assert.deepEqual(
      [first, await rotate(), await rotate()],
      [
        `${file}: step 1 of 3: a new secret, ${fresh}, is accepted; ${old} is still in use.${next}`,
        `${file}: step 2 of 3: the new secret, ${fresh}, is in use; ${old} is still accepted.${next}`,
        `${file}: step 3 of 3: the old secret, ${old}, is removed; only ${fresh} is accepted.${copy}Then the secret is replaced everywhere.\n`,
      ],
    )
  })

  it('status exits with 0 if all peers have the same secrets', async () => {
    assert.equal(printed(await daemon.type('network-key status')), SAME)
  })

  it('status exits with 1 if a peer has the secrets in another order, or has not reported yet', async () => {
    const peers = [
      { peer: 'B', labels: ['old', 'new'] },
      { peer: 'C', labels: ['old'] },
      { peer: 'D' },
    ]
    daemon.answers['/v1/network-key'] = { ...same, peers }
    const { code, out, err } = await daemon.type('network-key status')
    assert.deepEqual(
      { code, out },
      {
        code: 1,
        out: 'this daemon: uses new, accepts old\nb: uses old, accepts new\nC: uses old\nD: not known yet\n',
      },
    )
    assert.match(err, /^hearsay: 3 peers of 3 do not have the same secrets/)
    daemon.answers['/v1/network-key'] = { ...same, peers: [...same.peers, { peer: 'D' }] }
    assert.match((await daemon.type('network-key status')).err, /1 peer of 2 does not have/)
  })

  it('status names the members that it could not check', async () => {
    const away = { peer: 'C', name: 'c', state: 'away', addresses: [] }
    daemon.answers['/v1/members'] = {
      members: [away, { state: 'unreached', addresses: [] }, ...members],
    }
    const { code, err } = await daemon.type('network-key status')
    assert.match(err, /^hearsay: not checked, because not connected: c\. /)
    assert.equal(code, 0)
  })

  it('reload prints the labels of the secrets in use, and how many connections were closed', async () => {
    const reload = (...hungUp: string[]) => {
      daemon.answers['/v1/network-key/reload'] = { ...same, hungUp }
      return daemon.type('network-key reload')
    }
    assert.equal(printed(await reload()), `reloaded\n${SAME}`)
    assert.match((await reload('C')).err, /^hearsay: 1 connection was closed/)
    assert.match((await reload('C', 'D')).err, /^hearsay: 2 connections were closed/)
  })

  it('--json prints nothing but JSON', async () => {
    const json = async (line: string): Promise<unknown> =>
      JSON.parse(printed(await daemon.type(`network-key ${line} --json`)))
    daemon.answers['/v1/network-key/reload'] = { ...same, hungUp: ['C'] }
    assert.deepEqual(await json('status'), same)
    assert.deepEqual(await json('reload'), { ...same, hungUp: ['C'] })
    const taken = await json(`rotate ${file}`)
    const [old, fresh] = labels()
    assert.deepEqual(taken, { step: 1, labels: [old, fresh], fresh, old })
  })
})
