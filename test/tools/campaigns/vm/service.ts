/** The life of one machine with the .deb. `install` and `join` come first; the others are independent. */
import assert from 'node:assert/strict'
import { until } from '../../../harness/daemons.ts'
import { LONG_WAIT_MS } from './machine.ts'
import type { Machine } from './machine.ts'
import {
  addressOf,
  CURL,
  exchange,
  fromManual,
  property,
  REDIS,
  untilActive,
  withoutHub,
  writing,
} from './site.ts'
import type { Site } from './site.ts'

const WRITES_BEFORE_CUT = 200
/** `WatchdogSec` of the unit, and a margin. */
const WATCHDOG_SECONDS = 130
const FILLER = '/var/tmp/filler'
export const DROP_INS = '/etc/systemd/system/hearsayd.service.d'

export async function install({ vm }: Site): Promise<void> {
  assert.match(await vm.run('dpkg -i /mnt/new.deb'), /hearsayd --join TICKET --service/)
  assert.equal(await vm.run('stat -c "%U:%G %a" /var/lib/hearsay'), 'hearsay:hearsay 700')
  assert.equal(await property(vm, 'ActiveState'), 'inactive')
  assert.equal(await vm.run('systemd-analyze verify --man=false hearsayd.service'), '')
  await vm.run('ls /usr/share/man/man1/hearsay{,d}.1.gz /usr/share/man/man7/hearsay-config.7.gz')
}

export async function join(site: Site): Promise<void> {
  const { vm, hub } = site
  await hub.client.initRoster()
  const { ticket } = await hub.client.invite({ name: 'device', addresses: [addressOf(hub)] })
  await vm.run(fromManual('--join TICKET').replace('TICKET', ticket))
  assert.equal(await property(vm, 'ActiveState'), 'active')
  assert.equal(await property(vm, 'UnitFileState'), 'enabled')
  assert.equal(await vm.run('find /var/lib/hearsay ! -user hearsay'), '')
  await exchange(site, 'join')
  await vm.run('useradd -G hearsay ann && useradd bob')
  assert.equal(await vm.run('runuser -u ann hearsay get join/down'), 'join')
  const refused = await vm.attempt(`runuser -u bob -- ${REDIS} PING`)
  assert.match(refused.output, /Permission denied/)
}

export async function reboot(site: Site): Promise<void> {
  const { vm } = site
  await withoutHub(site, async () => {
    await vm.reboot()
    await untilActive(vm)
    assert.equal(await vm.run(`${REDIS} GET join/up`), 'join')
    assert.equal(await property(vm, 'NRestarts'), '0')
    const shutdown = await vm.run('journalctl --boot -1 --unit hearsayd --output cat')
    assert.match(shutdown, /hearsayd.service: Deactivated successfully/)
  })
  await exchange(site, 'reboot')
}

/** Cuts the power while a client writes, and boots. The hub must be stopped. */
export async function cutAmidWrites(vm: Machine): Promise<void> {
  const acknowledged = (): number => Number(vm.serialLog.match(/\d+(?=\r?\n)/g)?.at(-1) ?? 0)
  await vm.run(`${REDIS} -r -1 RPUSH readings x > /dev/ttyS2 &`)
  await until('enough writes', () => acknowledged() >= WRITES_BEFORE_CUT)
  await vm.cutPower()
  const expected = acknowledged()
  await vm.boot()
  // Polling would take half of the guest's CPU from a long start.
  await vm.attempt('systemctl is-system-running --wait', LONG_WAIT_MS)
  await untilActive(vm)
  const length = Number(await vm.run(`${REDIS} LLEN readings`))
  assert.ok(length >= expected, `${length} of ${expected} acknowledged writes are left`)
  assert.equal(await property(vm, 'NRestarts'), '0')
}

export async function powerCut(site: Site): Promise<void> {
  await withoutHub(site, () => cutAmidWrites(site.vm))
  await exchange(site, 'power-cut')
}

export async function fullDisk(site: Site): Promise<void> {
  const { vm } = site
  const write = `head -c 500000 /dev/urandom | ${REDIS} -x SET large`
  const pid = await property(vm, 'MainPID')
  // Not as root, which would also use up the blocks that ext4 reserves for it (docs/operating/storage.md).
  await vm.run(`runuser -u nobody -- fallocate -l 4G ${FILLER} || sync`)
  await vm.until('a refused write', `[ "$(${write})" != OK ]`)
  const since = Number(await property(vm, 'WatchdogTimestampMonotonic'))
  const fedAt = 'systemctl show --property WatchdogTimestampMonotonic --value hearsayd'
  await vm.until('the watchdog to be fed', `(($(${fedAt}) > ${since + WATCHDOG_SECONDS * 1e6}))`)
  assert.equal(await property(vm, 'MainPID'), pid)
  assert.equal(await vm.run(`${REDIS} GET join/up`), 'join')
  await withoutHub(site, async () => {
    await vm.run('systemctl restart hearsayd')
    assert.equal(await vm.run(`${REDIS} GET join/up`), 'join')
  })
  await vm.run(`rm ${FILLER}`)
  await vm.until('an accepted write', `[ "$(${write})" = OK ]`)
  await exchange(site, 'full-disk')
}

export async function watchdog(site: Site): Promise<void> {
  const { vm } = site
  const pid = await property(vm, 'MainPID')
  await vm.run(`kill -STOP ${pid}`)
  await vm.until('the watchdog to kill the daemon', `[ ! -d /proc/${pid} ]`)
  await untilActive(vm)
  await exchange(site, 'watchdog')
}

export async function move(site: Site): Promise<void> {
  const { vm } = site
  await withoutHub(site, async () => {
    await vm.run(`systemctl stop hearsayd\n${fromManual('mv /var/lib/hearsay')}`)
    // What `systemctl edit` does, which needs a terminal.
    const override = writing(`${DROP_INS}/override.conf`, fromManual('RequiresMountsFor'))
    await vm.run(`mkdir -p ${DROP_INS}\n${override}\nsystemctl daemon-reload`)
    await vm.run('systemctl start hearsayd')
    assert.match(await vm.run(`${CURL} http://localhost/v1/status`), /"dataDir":"\/srv\/hearsay"/)
    assert.equal(await vm.run(`${REDIS} GET join/up`), 'join')
    assert.equal(await vm.run('ls -A /var/lib/hearsay'), '')
  })
  await exchange(site, 'move')
}

export async function purge({ vm }: Site): Promise<void> {
  const pid = await property(vm, 'MainPID')
  await vm.run('dpkg --purge hearsay')
  await vm.run(`[ ! -d /proc/${pid} ] && [ ! -e /usr/lib/hearsay ] && id hearsay`)
  assert.notEqual(await vm.run('find /var/lib/hearsay /srv -name identity.key'), '')
}
