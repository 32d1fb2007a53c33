/** A member holds twice its memory in documents (docs/operating/capacity.md#values-on-disk), across a power cut and a backup. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { PROJECT_ROOT } from '../../../harness/daemons.ts'
import { LONG_WAIT_MS } from './machine.ts'
import type { Machine } from './machine.ts'
import { assertNoOomKill, limitMemory } from './memory.ts'
import { tool } from './root-disk.ts'
import { cutAmidWrites, install, join } from './service.ts'
import { property, REDIS, statusOf } from './site.ts'
import type { Site } from './site.ts'

const DOCUMENT_BYTES = 4096
/** One command in the guest takes one part, so that it ends within the timeout of a wait. */
const PARTS = Array.from({ length: 16 }, (_, part) => part)
const PART_DOCUMENTS = 16_384
const MGET_KEYS = 64

function keysOf(part: number): string[] {
  return Array.from({ length: PART_DOCUMENTS }, (_, index) => `documents/${part}/${index}`)
}

/** JSON with pseudorandom text, which the store cannot compress. */
function documentOf(key: string): string {
  const text = createHash('shake128', { outputLength: DOCUMENT_BYTES }).update(key).digest('base64')
  return `${`{"id":"${key}","text":"${text}`.slice(0, DOCUMENT_BYTES - 2)}"}`
}

/** The host writes the commands, because the guest is slow. */
export function prepareDocuments(dir: string): void {
  const resp = (...words: string[]): string =>
    `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`
  for (const part of PARTS) {
    const keys = keysOf(part)
    const writes = keys.map((key) => resp('SET', key, documentOf(key)))
    writeFileSync(path.join(dir, `write-${part}`), writes.join(''))
    let reads = ''
    while (keys.length > 0) reads += `MGET ${keys.splice(0, MGET_KEYS).join(' ')}\n`
    writeFileSync(path.join(dir, `read-${part}`), reads)
  }
}

async function write(vm: Machine, part: number): Promise<void> {
  const printed = await vm.run(`${REDIS} --pipe --pipe-timeout 0 < /mnt/write-${part}`)
  assert.match(printed, new RegExp(`errors: 0, replies: ${PART_DOCUMENTS}$`))
}

async function readBack(vm: Machine, part: number): Promise<void> {
  const expected = createHash('md5')
  for (const key of keysOf(part)) expected.update(`${documentOf(key)}\n`)
  assert.equal(
    await vm.run(`${REDIS} < /mnt/read-${part} | md5sum`),
    `${expected.digest('hex')}  -`,
  )
}

async function check(vm: Machine, done: string): Promise<void> {
  await assertNoOomKill(vm)
  assert.equal(await property(vm, 'NRestarts'), '0')
  const { rssBytes, valuesOnDisk } = (await statusOf(vm)).memory
  const [uptime] = (await vm.run('cat /proc/uptime')).split('.')
  console.log(
    `${done}, ${uptime} s after the boot: RSS ${rssBytes}, on disk ${valuesOnDisk!.bytes}`,
  )
}

export async function beyondMemory(site: Site): Promise<void> {
  const { vm, hub } = site
  await install(site)
  await join(site)
  await hub.stop()
  await limitMemory(vm, '512M')
  for (const part of PARTS) {
    await write(vm, part)
    await check(vm, `wrote part ${part}`)
  }

  await cutAmidWrites(vm)
  await check(vm, 'started')
  for (const part of PARTS) await readBack(vm, part)
  await check(vm, 'read back')

  await vm.run('hearsay backup /var/backups/hearsay', LONG_WAIT_MS)
  await check(vm, 'backed up')
  const { digest } = await statusOf(vm)
  await vm.shutDown()
  vm.copyOut('/var/backups/hearsay', hub.dir)
  rmSync(hub.data, { recursive: true })
  tool(hub.dir, path.join(PROJECT_ROOT, 'bin/hearsay'), 'restore', 'hearsay', '--data', hub.data)
  await hub.start()
  assert.equal((await hub.digest()).fingerprint, digest.fingerprint)
}
