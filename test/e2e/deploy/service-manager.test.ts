/** What a daemon reports to systemd: ready when it can answer, and watchdog pings only while it works. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { ServiceManager } from '../../../src/cli/hearsayd/service-manager.ts'
import { bytes, skipBecause, until, useFleet } from '../../harness/daemons.ts'
import { NotifySocket, notifyUnavailable } from '../../harness/notify-socket.ts'
import { freePort } from '../../harness/free-port.ts'
import { MapFleet } from '../../harness/map-fleet.ts'
import { fill, smallDisk } from '../../harness/small-disk.ts'
import { WAIT_MS } from '../../harness/waits.ts'

/** The service manager's time limit. The daemon sends a sign three times in this time. */
const WATCHDOG_MS = 1_500

describe('systemd integration:', () => {
  const fleet = useFleet()
  let dir: string
  let notifySocket: NotifySocket

  before(function () {
    const reason = notifyUnavailable()
    if (reason !== undefined) skipBecause(this, reason)
  })
  beforeEach(async () => {
    dir = mkdtempSync(path.join(tmpdir(), 'hs-'))
    notifySocket = await NotifySocket.listen(path.join(dir, 'notify'))
  })
  afterEach(() => {
    notifySocket.close()
    rmSync(dir, { recursive: true })
  })

  const settings = () => [
    `NOTIFY_SOCKET=${notifySocket.path}`,
    `WATCHDOG_USEC=${WATCHDOG_MS * 1000}`,
  ]

  const hubs = new MapFleet()
  afterEach(() => hubs.end())

  it('a daemon sends READY once its socket answers, then watchdog pings, and STOPPING last', async () => {
    const daemon = await fleet().create({ wrap: ['env', ...settings()] })
    daemon.launch()
    await until('READY', () => notifySocket.count('READY=1') === 1)
    // Not a moment later: whoever was waiting for it sends a request now.
    assert.equal((await daemon.client.id()).name, daemon.name)
    await until('signs of life', () => notifySocket.count('WATCHDOG=1') >= 3)
    assert.equal(notifySocket.status, 'complete, 0 peers, 0 agreed when last compared')
    assert.deepEqual(await daemon.stop(), { code: 0, signal: null })
    const last = notifySocket.heard.filter((lines) => !lines.includes('BARRIER=1')).at(-1)
    assert.ok(last?.includes('STOPPING=1'), String(last))
    assert.equal(notifySocket.count('READY=1'), 1)
  })

  it('a daemon sends no watchdog ping while it is stalled, and resumes pinging afterwards', async () => {
    const daemon = await fleet().create({ wrap: ['env', ...settings()] })
    await daemon.start()
    await until('a sign of life', () => notifySocket.count('WATCHDOG=1') >= 1)
    daemon.pause()
    // A sign that was already sent still arrives. Then there is silence for longer than the manager waits.
    let before = -1
    await until('silence', async () => {
      before = notifySocket.count('WATCHDOG=1')
      await new Promise((resolve) => setTimeout(resolve, WATCHDOG_MS))
      return notifySocket.count('WATCHDOG=1') === before
    })
    daemon.resume()
    await until('a sign of life again', () => notifySocket.count('WATCHDOG=1') > before)
  })

  it('a leaf daemon with a full disk reports the store failure and fails /healthz, but passes /livez', async function () {
    const disk = smallDisk(fleet())
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    await hubs.found()
    const { ticket: join } = await hubs.admin.invite({ name: 'pump', leaf: true, ownMap: true })
    const port = await freePort()
    const probe = async (name: string) => (await fetch(`http://127.0.0.1:${port}/${name}`)).status
    const variables = [`HEARSAY_JOIN=${join}`, 'HEARSAY_SOCKET_MAP=own']
    const wrap = ['env', ...settings(), ...variables, `HEARSAY_METRICS_LISTEN=127.0.0.1:${port}`]
    const daemon = await fleet().create({ data: path.join(disk.dir, 'data'), wrap })
    await daemon.start()
    await daemon.client.put(bytes('door'), bytes('open'))
    const filler = path.join(disk.dir, 'filler')
    // The store may open again between two failures, so each check causes another.
    const whileFull = (what: string, holds: () => boolean | Promise<boolean>) =>
      until(what, async () => {
        fill(filler)
        await daemon.client.put(bytes('big'), Buffer.alloc(256 * 1024, 'x')).catch(() => undefined)
        return holds()
      })
    const failed = () =>
      notifySocket.heard.filter((lines) => lines.some((line) => line.includes('store has failed')))
    await whileFull('the reason', () => failed().length > 0)
    assert.ok(failed().every((lines) => lines.includes('WATCHDOG=1')))
    await whileFull('a failed health check', async () => (await probe('healthz')) === 503)
    assert.equal(await probe('livez'), 200)
    const problems = () => hubs.hub.leaves().leaves[0]!.problems.map(({ kind }) => kind)
    await whileFull('its report', () => problems().join() === 'store-failing,disk-low')
    rmSync(filler)
    // The pause between two attempts to open the store has grown, to at most half a minute.
    await until('its recovery', async () => (await probe('healthz')) === 200, {
      waitMs: 3 * WAIT_MS,
    })
  })

  describe('ServiceManager', () => {
    const lines: unknown[] = []
    const note = (fields: object) => void lines.push(fields)
    const log = { debug: note, info: note, warn: note, error: note }
    let manager: ServiceManager | undefined

    const managerWith = (env: Record<string, string>) =>
      (manager = ServiceManager.fromEnvironment({ PATH: process.env['PATH'], ...env }, log))

    afterEach(async () => {
      await manager?.notifyStopping()
    })

    it('is undefined without NOTIFY_SOCKET, and ignores the watchdog of another process', async () => {
      assert.equal(ServiceManager.fromEnvironment({}, log), undefined)
      const env = { NOTIFY_SOCKET: notifySocket.path, WATCHDOG_USEC: '30000', WATCHDOG_PID: '1' }
      managerWith(env)
      await manager?.notifyReady(() => 'well')
      await manager?.notifyStopping()
      assert.deepEqual([notifySocket.count('READY=1'), notifySocket.count('STOPPING=1')], [1, 1])
      assert.equal(notifySocket.count('WATCHDOG=1'), 0)
    })

    it('logs once if the notify socket is unreachable, and continues', async () => {
      lines.length = 0
      const env = { NOTIFY_SOCKET: path.join(dir, 'nobody'), WATCHDOG_USEC: '300000' }
      managerWith(env)
      await manager?.notifyReady(() => 'well')
      await manager?.notifyStopping()
      assert.equal(lines.length, 1)
      assert.match(JSON.stringify(lines), /NOTIFY_FAILED/)
    })
  })
})
