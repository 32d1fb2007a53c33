/**
 * The allow list of peers: changes are durable when acknowledged, and a corrupt file never admits a
 * removed peer.
 */
import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { AllowList } from '../../../src/daemon/members/allow-list.ts'

const [A, B, C] = [
  '12D3KooWEcBVjvWAGVs8oRmpyPh3rWiVssLuPnSp3FdPjLKxdzyR',
  '12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN',
  '12D3KooWNvSZnPi3RrhrTwEY4LuuBeB6K6facKUCJcyWG1aoDd2p',
] as const
const nobody = (): string[] => []

describe('an allow list', () => {
  let directory: string
  let file: string
  beforeEach(async () => {
    directory = await mkdtemp(path.join(tmpdir(), 'hearsay-allow-'))
    file = path.join(directory, 'allow.json')
  })
  afterEach(() => rm(directory, { recursive: true, force: true }))

  const allowed = (list: AllowList): string[] => [A, B, C].filter((peer) => list.allows(peer))

  it('persists a change before acknowledging it', async () => {
    const list = await AllowList.open(file, [])
    await list.change({ add: [A] }, nobody)
    assert.deepEqual(allowed(await AllowList.open(file, [])), [A])
    assert.equal(((await stat(file)).mode & 0o777).toString(8), '600')
  })

  it('stays as it was when a change cannot be written', async () => {
    const list = await AllowList.open(path.join(directory, 'gone', 'allow.json'), [])
    await assert.rejects(list.change({ add: [A] }, nobody), {
      code: 'STORE_FAILED',
      message: /was not changed/,
    })
    assert.deepEqual(allowed(list), [])
    await mkdir(path.join(directory, 'gone'))
    await list.change({ add: [B] }, nobody)
    assert.deepEqual(allowed(list), [B])
  })

  it('applies all concurrent changes', async () => {
    const list = await AllowList.open(file, [A])
    const changes = [{ add: [B] }, { remove: [A] }, { add: [C] }]
    await Promise.all(changes.map((change) => list.change(change, nobody)))
    for (const one of [list, await AllowList.open(file, [A])])
      assert.deepEqual(allowed(one), [B, C])
  })

  it('cannot be enabled without force if that would disconnect a peer', async () => {
    const list = await AllowList.open(file, undefined)
    const linked = (): string[] => [A, B]
    assert.deepEqual([list.isInForce, allowed(list)], [false, [A, B, C]])
    const refusal = { code: 'ALLOW_LIST_NOT_IN_FORCE' }
    await assert.rejects(list.change({ remove: [C] }, linked), {
      ...refusal,
      message: /no peer can be removed/,
    })
    const excluded = { ...refusal, message: new RegExp(`would disconnect ${B}\\.`) }
    await assert.rejects(list.change({ add: [A] }, linked), excluded)
    assert.deepEqual([list.isInForce, allowed(list)], [false, [A, B, C]])
    await list.change({ addLinked: true }, linked)
    assert.deepEqual([list.isInForce, allowed(list)], [true, [A, B]])
    await list.change({ off: true }, linked)
    assert.deepEqual(allowed(await AllowList.open(file, undefined)), [A, B, C])
    await list.change({ add: [A], force: true }, linked)
    assert.deepEqual(allowed(await AllowList.open(file, undefined)), [A])
  })

  it('merges the configured peers with the changes made by commands', async () => {
    const list = await AllowList.open(file, [A, B])
    await list.change({ add: [C], remove: [B] }, nobody)
    const view = {
      inForce: true,
      peers: [
        { peer: A, from: 'configuration' },
        { peer: C, from: 'command' },
      ],
      removed: [B],
    }
    assert.deepEqual(list.currentState(), view)
    assert.deepEqual((await AllowList.open(file, [A, B])).currentState(), view)
    assert.deepEqual(allowed(list), [A, C])
    await list.change({ add: [B], remove: [C] }, nobody)
    assert.deepEqual([allowed(list), list.currentState().removed], [[A, B], []])
    // It stays removed if a later configuration names it.
    assert.deepEqual(allowed(await AllowList.open(file, [A, B, C])), [A, B])
    await assert.rejects(list.change({ off: true }, nobody), {
      code: 'BAD_ARGUMENT',
      message: /remove "allow" from it/,
    })
  })

  it('remembers at most 4,096 peers, added or removed', async () => {
    const letters = 'abcdefghijkmnopq'.split('')
    const add = letters.flatMap((x) =>
      letters.flatMap((y) => letters.map((z) => A.slice(0, -3) + x + y + z)),
    )
    const list = await AllowList.open(file, [])
    await list.change({ add, remove: add.slice(0, 1) }, nobody)
    await assert.rejects(list.change({ add: [B] }, nobody), {
      code: 'BAD_ARGUMENT',
      message: /at most 4096 peers/,
    })
  })

  it('rejects an invalid peer id', async () => {
    const list = await AllowList.open(file, [])
    for (const change of [{ add: ['edge-1'] }, { remove: ['edge-1'] }]) {
      const refusal = { code: 'BAD_ARGUMENT', message: /"edge-1" is not a peer id/ }
      await assert.rejects(list.change(change, nobody), refusal)
    }
  })

  it('fails to open a corrupt file and names the cause, so that removed peers stay out', async () => {
    await (await AllowList.open(file, [A, B])).change({ remove: [B] }, nobody)
    const text = await readFile(file, 'utf8')
    const damages: [string, RegExp][] = [
      [text.replace(B, C), /its checksum is wrong/],
      [text.replace(B, 'somebody'), /removed\.0: not a peer id/],
      [text.slice(0, -9), /JSON/],
      ['', /JSON/],
    ]
    for (const [damaged, reason] of damages) {
      await writeFile(file, damaged)
      const refusal = { code: 'BAD_ALLOW_LIST', message: reason }
      await assert.rejects(AllowList.open(file, [A, B]), refusal)
    }
    await rm(file)
    await mkdir(file)
    const refusal = { code: 'BAD_ALLOW_LIST', message: /EISDIR/ }
    await assert.rejects(AllowList.open(file, [A, B]), refusal)
  })
})
