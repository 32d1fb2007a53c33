/** The journal of a leaf reaches a PostgreSQL on the host through the two templates, as the guides set them up. */
import assert from 'node:assert/strict'
import { gunzipSync } from 'node:zlib'
import { describeMapCapacity } from '../../../../src/cli/output/map-capacity.ts'
import { finished, Home } from '../../../harness/cli.ts'
import { until } from '../../../harness/daemons.ts'
import { Postgres } from '../../../harness/postgres.ts'
import { HOST_ADDRESS } from './machine.ts'
import type { Machine } from './machine.ts'
import { addressOf, fromManual, withoutHub } from './site.ts'
import type { Site } from './site.ts'

const [APPEND, FORWARD] = ['hearsay-append@out', 'hearsay-forward@plant']
const FILLER = '/var/tmp/filler'
/** More than the map of 1 MiB holds. */
const BURST = 1_500

/** Logs a message, and waits until it is in the table. */
type Mark = (message: string) => Promise<void>

export async function journal(site: Site): Promise<void> {
  const { vm, hub } = site
  const postgres = await Postgres.create()
  const home = new Home()
  const lines = async (condition = 'true'): Promise<string[]> => {
    const sql = `select value from hearsay where ${condition}`
    const rows = await postgres.query<{ value: string }>(sql, 'plant').catch(() => [])
    return rows.map(({ value }) => value)
  }
  const untilLogged: Mark = async (message) => {
    const condition = `value like '%"MESSAGE":"${message}"%'`
    await until(`"${message}" in the table`, async () => (await lines(condition)).length > 0)
    console.log(`journal: ${message}`)
  }
  const mark: Mark = async (message) => {
    await vm.run(`echo ${message} | systemd-cat`)
    await untilLogged(message)
  }
  try {
    await postgres.query("create role hearsay login password 'secret'")
    await postgres.query('create database plant owner hearsay')
    await join(site)
    await vm.run(
      `seq ${BURST} | systemd-cat\n${fromManual(`enable --now ${APPEND}`, 'docs/guides/append.md')}`,
    )
    await untilUnitSays(vm, 'waiting for room in the map')
    const promised = /([\d,]+) journal entries/.exec(describeMapCapacity(2 ** 20))![1]!
    const held = async () => (await hub.client.map('pump-1').count()).count
    const least = 0.9 * Number(promised.replace(',', ''))
    await until(`about ${promised} entries on the hub`, async () => (await held()) >= least)
    console.log(`journal: the full map has ${await held()} keys`)

    // First only the hub delivers, and later only the unit.
    const target = `postgres://hearsay@127.0.0.1:${postgres.port}/plant`
    const args = ['--socket', hub.socket, '--map', 'pump-*', 'forward', 'out/', '--to', target]
    const onHub = home.spawn('hearsay', args, { env: { PGPASSWORD: 'secret' } })
    const ended = finished(onHub)
    await mark('after a full map')
    const setup = fromManual(`enable --now ${FORWARD}`, 'docs/guides/forward.md')
    await vm.run(setup.replace('@db/', `@${HOST_ADDRESS}:${postgres.port}/`))
    onHub.kill()
    await ended

    await vm.reboot()
    await mark('after a reboot')
    // As on a device without a clock, the next boot begins before this one ends.
    await vm.run('date --set tomorrow; echo tomorrow | systemd-cat; journalctl --sync')
    await vm.run('for n in $(seq 9999); do echo tick $n; sleep 0.05; done | systemd-cat &')
    await untilLogged('tick 100')
    await withoutHub(site, async () => {
      await vm.cutPower()
      await vm.boot()
    })
    await mark('after a power cut')
    await fullDisk(vm)
    await mark('after a full disk')
    await compare(vm, await lines(), 'after a full disk')
  } finally {
    await home.close()
    await postgres.close()
  }
}

async function join({ vm, hub }: Site): Promise<void> {
  await vm.run('dpkg -i /mnt/new.deb')
  assert.equal(await vm.run(`systemd-analyze verify --man=false ${APPEND}.service`), '')
  await hub.client.initRoster()
  const device = { name: 'pump-1', leaf: true, ownMap: true, addresses: [addressOf(hub)] }
  const { ticket } = await hub.client.invite(device)
  await vm.run(fromManual('--join TICKET').replace('TICKET', ticket))
}

function untilUnitSays(vm: Machine, text: string): Promise<void> {
  return vm.until(text, `journalctl --boot --unit ${APPEND} --grep '${text}'`)
}

/** Both units start on a full disk, and go on when there is room. */
async function fullDisk(vm: Machine): Promise<void> {
  await vm.run(`systemctl stop ${APPEND}; seq ${BURST} | systemd-cat`)
  await vm.run(`runuser -u nobody -- fallocate -l 4G ${FILLER} || sync`)
  await vm.run(`systemctl restart ${APPEND} ${FORWARD} || true`)
  await untilUnitSays(vm, 'STORE_FAILED')
  await vm.run(`rm ${FILLER}`)
}

/** The table may have more than the journal: entries that the power cut has taken from that. */
async function compare(vm: Machine, table: string[], lastMessage: string): Promise<void> {
  const parse = (line: string) => JSON.parse(line) as Record<string, string | undefined>
  // Boot by boot, because one listing can omit entries after the clock has gone back.
  const output = await vm.run(`for boot in $(journalctl --field _BOOT_ID 2>/dev/null); do
    journalctl _BOOT_ID=$boot --output json --output-fields MESSAGE,SYSLOG_IDENTIFIER 2>/dev/null
  done | gzip | base64 -w0`)
  const all = gunzipSync(Buffer.from(output, 'base64')).toString().trim().split('\n').map(parse)
  const last = all.find((entry) => entry['MESSAGE'] === lastMessage)!
  const isOwn = (entry: (typeof all)[number]) => entry['SYSLOG_IDENTIFIER'] === 'hearsay-append'
  const isLater = (entry: (typeof all)[number]) =>
    entry['_BOOT_ID'] === last['_BOOT_ID'] &&
    Number(entry['__MONOTONIC_TIMESTAMP']) > Number(last['__MONOTONIC_TIMESTAMP'])
  const kept = all.filter((entry) => !isOwn(entry) && !isLater(entry))
  const rows = table.map(parse)
  const cursors = new Set(rows.map((row) => row['__CURSOR']))
  assert.equal(new Set(kept.map((entry) => entry['_BOOT_ID'])).size, 3)
  assert.deepEqual(
    kept.filter((entry) => !cursors.has(entry['__CURSOR'])),
    [],
  )
  assert.equal(rows.length, cursors.size, 'entries are in the table twice')
  assert.deepEqual(rows.filter(isOwn), [])
  const bytes = Math.round(table.join('').length / table.length)
  console.log(
    `journal: ${kept.length} entries kept, ${rows.length} rows of ${bytes} bytes on average`,
  )
}
