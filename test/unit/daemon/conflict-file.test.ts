import assert from 'node:assert/strict'
import { mkdtemp, readdir, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { toHex } from '../../../src/core/dots/bytes.ts'
import { makeRegister } from '../../harness/registers.ts'
import type { Item } from '../../../src/core/items/item.ts'
import { ConflictFile } from '../../../src/daemon/engine/conflict-file.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { binary, hash } from '../../harness/fleet.ts'

const ACTOR = 'a'.repeat(16)

function item(value: string, expiry = 0): Item {
  const at = { actor: ACTOR, counter: 7, ms: 5, tick: 0, expiry }
  return makeRegister({ ...at, key: binary('ké'), value: Buffer.from(value) }, hash)
}

describe('the conflict log', () => {
  let directory: string
  let log: CollectedLog
  beforeEach(async () => {
    directory = await mkdtemp(path.join(tmpdir(), 'hearsay-conflicts-'))
    log = new CollectedLog()
  })
  afterEach(() => rm(directory, { recursive: true }))

  it('records both the losing and the winning value', async () => {
    const file = new ConflictFile(directory, log.logger)
    const before = new Date().toISOString()
    file.add('peer', item('kept'), item('lost', 9))
    file.add('peer', item('kept'), item('lost too'))
    await file.waitForFlush()
    const text = await readFile(path.join(directory, 'conflicts.jsonl'), 'utf8')
    const lines = text
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as Record<string, unknown>)
    assert.equal(lines.length, 2)
    const { time, ...first } = lines[0]!
    assert.ok(String(time) >= before && String(time) <= new Date().toISOString(), String(time))
    const base64 = (content: string): string => Buffer.from(content).toString('base64')
    const same = { key: 'ké', keyBase64: base64('ké'), time: 5 }
    assert.deepEqual(first, {
      peer: 'peer',
      dot: { actor: toHex(ACTOR), counter: 7 },
      lost: { ...same, valueBase64: base64('lost'), expiresAt: 9 },
      kept: { ...same, valueBase64: base64('kept') },
    })
    assert.equal((await stat(path.join(directory, 'conflicts.jsonl'))).mode & 0o777, 0o600)
    assert.equal(log.text(), '')
  })

  it('is rotated when it is full', async () => {
    const full = path.join(directory, 'conflicts.jsonl')
    await writeFile(full, '')
    await truncate(full, 16 * 1024 * 1024)
    const file = new ConflictFile(directory, log.logger)
    file.add('peer', item('kept'), item('lost'))
    await file.waitForFlush()
    assert.deepEqual((await readdir(directory)).sort(), ['conflicts.jsonl', 'conflicts.old.jsonl'])
    assert.ok((await stat(full)).size < 1024)
  })

  it('logs an error for a conflict that cannot be written', async () => {
    const file = new ConflictFile(path.join(directory, 'gone'), log.logger)
    file.add('peer', item('kept'), item('lost'))
    await file.waitForFlush()
    const { err, actor, counter } = log.take('error', /conflicts\.jsonl cannot be written/)
    assert.equal((err as { code?: string }).code, 'ENOENT')
    assert.deepEqual([actor, counter], [toHex(ACTOR), 7])
  })
})
