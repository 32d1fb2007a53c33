/** The member list on disk. Peers can resend it, so a corrupt file must never stop a daemon. */
import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createMemberFile } from '../../../src/daemon/members/member-file.ts'
import type { SavedMember } from '../../../src/daemon/members/member-file.ts'
import { CollectedLog } from '../../harness/collected-log.ts'

const MEMBERS: SavedMember[] = [
  {
    peer: 'a',
    name: 'edge-1',
    release: '0.2.0',
    firstSeen: 1,
    lastSeen: 2,
    dots: 3,
    configuredAt: ['/ip4/10.0.0.1/tcp/4001'],
  },
  { peer: 'b', firstSeen: 4, lastSeen: 5, isForgotten: true, record: Buffer.of(1, 2) },
]
const LISTS = { members: MEMBERS, silent: [] }

describe('the member file', () => {
  let directory: string
  let file: string
  let log: CollectedLog

  beforeEach(async () => {
    directory = await mkdtemp(path.join(tmpdir(), 'hearsay-members-'))
    file = path.join(directory, 'members.json')
    log = new CollectedLog()
  })
  afterEach(() => rm(directory, { recursive: true }))

  const load = (): Promise<unknown> => createMemberFile(file, log.logger).load()

  function save(to: string): Promise<void> {
    const cache = createMemberFile(to, log.logger)
    cache.save(LISTS)
    return cache.flush()
  }

  it('round-trips the member lists, and has mode 600', async () => {
    assert.deepEqual(await load(), undefined)
    await save(file)
    assert.deepEqual(await load(), LISTS)
    assert.equal(((await stat(file)).mode & 0o777).toString(8), '600')
    assert.equal(log.text(), '')
  })

  it('is read whole if it has both lists, as 0.9.0 writes it', async () => {
    const [first, second] = ['a', 'b'].map((peer) => ({ peer, firstSeen: 1, lastSeen: 2 }))
    await writeFile(file, JSON.stringify({ version: 1, members: [first], others: [second] }))
    assert.deepEqual(await load(), { members: [first, second], silent: [] })
  })

  it('is moved aside with a warning if it is damaged, and a new list begins', async () => {
    for (const text of ['{"version":1,', '{"version":1,"members":[{"peer":7}]}']) {
      await writeFile(file, text)
      assert.deepEqual(await load(), undefined)
      assert.deepEqual(await readdir(directory), ['members.json.damaged'])
      assert.equal(await readFile(`${file}.damaged`, 'utf8'), text)
      const line = log.take('warn', /list of members is damaged: it was moved aside/)
      assert.deepEqual([line['file'], line['aside']], [file, `${file}.damaged`])
      assert.ok(line['err'], 'it does not say why')
    }
    await save(file)
    assert.deepEqual(await load(), LISTS)
  })

  it('is moved aside with a warning if it cannot be read', async () => {
    await mkdir(file)
    assert.deepEqual(await load(), undefined)
    assert.deepEqual(await readdir(directory), ['members.json.unreadable'])
    const { err } = log.take('warn', /list of members is unreadable: it was moved aside/)
    assert.equal((err as { code?: string }).code, 'EISDIR')
  })

  it('only logs a warning if it cannot be written', async () => {
    const nowhere = path.join(directory, 'gone', 'members.json')
    await save(nowhere)
    const line = log.take('warn', /list of members was not written/)
    assert.equal(line['file'], nowhere)
    assert.equal((line['err'] as { code?: string }).code, 'ENOENT')
  })
})
