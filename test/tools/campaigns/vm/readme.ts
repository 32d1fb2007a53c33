/** "From a device to a table" of the README, typed as printed on two hubs and a device. PostgreSQL runs on the host. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import path from 'node:path'
import { until } from '../../../harness/daemons.ts'
import { Postgres, postgresBin } from '../../../harness/postgres.ts'
import { HOST_ADDRESS } from './machine.ts'
import type { Machine } from './machine.ts'
import { fromManual } from './site.ts'

const NAMES = ['hub-1', 'hub-2', 'pump-1']
const COMMANDS_MAX = 8

type Guests = Map<string, Machine>
/** `network` has options of qemu. */
type CreateMachine = (name: string, network: string) => Machine

export async function readme(dir: string, create: CreateMachine): Promise<void> {
  const postgres = await Postgres.create()
  const guests: Guests = new Map(NAMES.map((name, i) => [name, create(name, networkOf(dir, i))]))
  try {
    await postgres.query("create role root login password 'secret'")
    await postgres.query('create database plant owner root')
    await Promise.all([...guests].map(([name, vm], i) => install(dir, vm, name, i, postgres)))
    const lines = fromManual('--to postgres://db/plant', 'README.md').split('\n')
    const query = lines.pop()!
    await typeAll(guests, lines)

    const untilInTable = async (message: string): Promise<void> => {
      await guests.get('pump-1')!.run(`echo ${message} | systemd-cat`)
      const sql = `select from hearsay where value like '%"MESSAGE":"${message}"%'`
      const count = async () => (await postgres.query(sql, 'plant').catch(() => [])).length
      await until(`"${message}" in the table`, async () => (await count()) > 0)
      assert.match(onHost(query, postgres), new RegExp(`pump-1 .*"MESSAGE":"${message}"`))
      console.log(`readme: "${message}" is in the table`)
    }
    await untilInTable('through both hubs')

    const hub = guests.get('hub-1')!
    const adminKey = 'sha256sum /var/lib/hearsay/admin.key'
    const before = await hub.run(adminKey)
    await hub.run(lines[0]!)
    assert.equal(await hub.run(adminKey), before)
    assert.match(await hub.run('hearsay fleet status'), /hub-2/)
    for (const vm of guests.values()) await vm.run('systemctl is-enabled hearsayd')

    await hub.run('systemctl stop hearsayd')
    await untilInTable('through the second hub')
  } catch (error) {
    for (const [name, vm] of guests) console.error(`${name}:\n${await vm.report()}`)
    throw error
  } finally {
    await postgres.close()
  }
}

function socketOf(dir: string, index: number): string {
  return path.join(dir, `link-${index}.sock`)
}

/**
 * A second card joins the guests, through a hub in the qemu of the first one. The host's card must stay off
 * that hub: qemu's user network ignores MAC addresses, and would route the packets between the guests.
 */
function networkOf(dir: string, index: number): string {
  const link = (i: number): string => `stream,addr.type=unix,addr.path=${socketOf(dir, i)}`
  const card = `-device virtio-net-pci,netdev=own,mac=52:54:00:00:01:0${index}`
  if (index > 0) return `-netdev ${link(index)},server=off,id=own ${card}`
  const ports = [1, 2].map(
    (i) =>
      `-netdev ${link(i)},server=on,id=end${i} -netdev hubport,hubid=0,netdev=end${i},id=port${i}`,
  )
  return `${ports.join(' ')} -netdev hubport,hubid=0,id=own ${card}`
}

/** What the README assumes: a name, an address, the package, and access to the database. */
async function install(
  dir: string,
  vm: Machine,
  name: string,
  index: number,
  { port }: Postgres,
): Promise<void> {
  if (index > 0) await until('the switch', () => existsSync(socketOf(dir, index)))
  await vm.boot()
  await vm.run(`hostname ${name}
    ip address add 10.77.0.${index + 1}/24 dev eth1; ip link set eth1 up
    echo ${HOST_ADDRESS} db >> /etc/hosts
    echo export PGPORT=${port} > .profile
    (umask 077; echo db:${port}:plant:root:secret > .pgpass)
    dpkg -i /mnt/new.deb`)
}

/** The comment of a line says where it is typed. TICKET is the one that was printed last. */
async function typeAll(guests: Guests, lines: string[]): Promise<void> {
  const typed = lines.flatMap((line) => {
    const [, command, where] = /^(.*?) +# on (each hub|[\w-]+)/.exec(line) ?? []
    assert.ok(command !== undefined, `the README does not say where to type: ${line}`)
    const names = where === 'each hub' ? NAMES.filter((name) => name.startsWith('hub')) : [where!]
    return names.map((name) => ({ name, command }))
  })
  assert.ok(typed.length <= COMMANDS_MAX, `the README takes ${typed.length} commands`)
  let ticket = ''
  for (const { name, command } of typed) {
    const script = command.replace('TICKET', ticket)
    // It runs until it is stopped.
    const inBackground = command.includes(' forward ') ? ' 2>&1 | systemd-cat &' : ''
    const output = await guests.get(name)!.run(`. ./.profile; ${script}${inBackground}`)
    console.log(`${name}# ${command}\n${output}`)
    ticket = /--join (hearsay\S+)/.exec(output)?.[1] ?? ticket
  }
}

/** The guests have no psql. */
function onHost(command: string, { port }: Postgres): string {
  const server = { PGHOSTADDR: '127.0.0.1', PGPORT: `${port}` }
  const env = { ...server, PGUSER: 'root', PGPASSWORD: 'secret', PATH: postgresBin() }
  return execFileSync('/bin/sh', ['-c', command], { env, encoding: 'utf8', maxBuffer: 2 ** 26 })
}
