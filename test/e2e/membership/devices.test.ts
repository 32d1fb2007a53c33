/** Faults of devices and hubs that need a process of their own: a wrong clock, a full disk. */
import assert from 'node:assert/strict'
import { existsSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { chromium } from 'playwright-core'
import { ControlClient } from '../../../src/control/client/client.ts'
import { startWeb } from '../../../src/cli/web/server.ts'
import { defaultConfig } from '../../../src/index.ts'
import type { InviteRequest } from '../../../src/index.ts'
import {
  bytes,
  PROJECT_ROOT,
  skipBecause,
  until,
  useFleet,
  WAIT_MS,
} from '../../harness/daemons.ts'
import { MapFleet, sees } from '../../harness/map-fleet.ts'
import { fill, smallDisk } from '../../harness/small-disk.ts'
import { typingAt } from '../../harness/typing.ts'

const CHROMIUM = '/usr/bin/chromium'
const DAY_MS = 86_400_000
const PUMP = { name: 'pump', leaf: true, ownMap: true }

/** Runs in the page. A field that cannot show its placeholder would scroll with the same text as its value. */
const CLIPPED_PLACEHOLDERS = `[...document.querySelectorAll('input[placeholder]')].filter((input) => {
  const typed = input.value
  input.value = input.placeholder
  const isClipped = input.scrollWidth > input.clientWidth
  input.value = typed
  return isClipped
}).map((input) => input.placeholder)`

describe('leaf devices:', () => {
  const processes = useFleet()
  const fleet = new MapFleet()
  afterEach(() => fleet.end())
  const socketPath = (): string => defaultConfig(fleet.path('hub')).socket.path

  async function join(request: InviteRequest, variables: string[], data?: string) {
    const { ticket } = await fleet.admin.invite(request)
    const wrap = ['env', `HEARSAY_JOIN=${ticket}`, ...variables]
    const daemon = await processes().create({ wrap, ...(data !== undefined && { data }) })
    await daemon.start()
    return daemon
  }

  it('a slow clock on a leaf is reported, with the number of values that arrived expired', async function () {
    if (!existsSync(CHROMIUM)) skipBecause(this, `there is no ${CHROMIUM}`)
    const hub = await fleet.found()
    const file = path.join(processes().dir, 'clock')
    writeFileSync(file, String(-400 * DAY_MS))
    const preload = path.join(PROJECT_ROOT, 'dist/test/harness/moved-clock.js')
    const clock = [`CLOCK_OFFSET_FILE=${file}`, `NODE_OPTIONS=--import=${preload}`]
    const pump = await join(PUMP, [...clock, 'HEARSAY_SOCKET_MAP=own'])
    // A program on the device computes these deadlines itself, so the daemon cannot correct them.
    const client = new ControlClient({ socketPath: pump.socket })
    for (const [key, days] of Object.entries({ a: 7, b: 7, c: 500 })) {
      const expiry = { expiresAt: Date.now() + (days - 400) * DAY_MS, fixed: key === 'a' }
      await client.put(Buffer.from(key), Buffer.from('1'), {
        ...expiry,
        wait: 1,
        timeoutMs: 60_000,
      })
    }
    const problems = () => hub.leaves().leaves[0]!.problems
    await until('the loss', () => problems()[0]?.detail?.endsWith('; 2 values arrived expired'))
    assert.match(problems()[0]!.detail!, /^(400d|399d 23h) behind/)
    const doctor = await typingAt(socketPath())('--map pump doctor')
    assert.match(doctor.out, /note +arrivals +Expired on arrival.*: 2 values of pump\./)
    assert.match(
      (await typingAt(socketPath())('doctor')).out,
      /!! +leaves clock-skew +1 leaf, pump/,
    )

    const web = await startWeb({ socketPath: socketPath() }, 0)
    const browser = await chromium.launch({ executablePath: CHROMIUM })
    try {
      const page = await browser.newPage({ viewport: { width: 360, height: 700 } })
      page.setDefaultTimeout(2 * WAIT_MS)
      await page.goto(web.link)
      await page.getByRole('link', { name: 'Leaves' }).click()
      await page.getByRole('row', { name: /pump.*its clock is wrong/ }).waitFor()
      assert.equal(await page.evaluate('document.documentElement.scrollWidth'), 360)
      assert.deepEqual(await page.evaluate(CLIPPED_PLACEHOLDERS), [])
      await page.getByLabel('Filter the leaves').fill('shop')
      await page.getByRole('row', { name: /pump/ }).waitFor({ state: 'detached' })

      const list = hub.leaves()
      const broken = list.leaves[0]!
      const leaves = Array.from({ length: 999 }, (_, n) => {
        return { ...broken, peer: `peer-${n}`, name: `shop-${n}`, problems: [] }
      })
      const json = { ...list, listed: 1000, connected: 1000, leaves: [...leaves, broken] }
      await page.route('**/v1/leaves', (route) => route.fulfill({ json }))
      await page.getByLabel('Filter the leaves').fill('')
      const rows = page.locator('.leaves tbody tr')
      await rows.nth(999).waitFor()
      assert.match(await rows.first().innerText(), /pump[^]*its clock is wrong/)
      assert.equal(await page.evaluate('document.documentElement.scrollWidth'), 360)
      await page.getByLabel('Filter the leaves').fill('shop-99')
      await until('the filter', async () => (await rows.count()) === 10)
    } finally {
      await browser.close()
      await web.close()
    }

    writeFileSync(file, '0')
    await until('the right clock', () => problems().length === 0)
  })

  it('the web UI lists the maps, problems first, and leads from a map or a leaf to its keys', async function () {
    if (!existsSync(CHROMIUM)) skipBecause(this, `there is no ${CHROMIUM}`)
    const hub = await fleet.found()
    const web = await startWeb({ socketPath: socketPath() }, 0)
    const browser = await chromium.launch({ executablePath: CHROMIUM })
    try {
      const page = await browser.newPage()
      page.setDefaultTimeout(2 * WAIT_MS)
      const link = (name: string) => page.getByRole('link', { name, exact: true })
      const rows = page.locator('.maps tbody tr')
      await page.goto(web.link)
      await page.locator('.verdict').waitFor()
      assert.deepEqual(await page.locator('nav a').allInnerTexts(), ['Fleet', 'Keys'])

      const pump = await fleet.join(PUMP)
      await pump.map('own').put(bytes('pressure'), bytes('7'))
      await sees(hub, 'pump', 'pressure', '7')
      await fleet.admin.createMap({ name: 'small', bytesMax: 1024 * 1024 })
      await assert.rejects(
        async () => {
          for (let at = 0; ; at++)
            await hub.map('small').put(bytes(`k${at}`), new Uint8Array(60_000))
        },
        { code: 'MEMORY_FULL' },
      )
      await link('Maps').click()
      await rows
        .first()
        .filter({ hasText: /small.*full/ })
        .waitFor()
      const listed = (await typingAt(socketPath())('map list')).out.split('\n')
      const words = (line = '') => line.trim().split(/\s+/)
      assert.deepEqual(
        words(await rows.filter({ hasText: 'pump' }).innerText()),
        words(listed.find((line) => line.startsWith('pump'))),
      )
      await link('full').click()
      await page
        .locator('.findings')
        .getByText(/a larger size/)
        .waitFor()
      await link('Maps').click()
      await link('small').click()
      await page.getByText('k0', { exact: true }).waitFor()
      await link('Leaves').click()
      await page.getByTitle('The keys of the map pump').click()
      await page.getByText('pressure').waitFor()
      assert.deepEqual(await page.evaluate(CLIPPED_PLACEHOLDERS), [])
      const { out } = await typingAt(socketPath()).onTerminal('--map pump get pressure --all')
      assert.match(out, /^written .* by pump$/m)

      const [plain] = hub.maps.list()
      const maps = Array.from({ length: 1_999 }, (_, n) => ({ ...plain!, name: `shop-${n}` }))
      maps[1_000]!.completeness = { state: 'syncing' }
      maps[1_500]!.problems = ['stuck']
      maps[1_600]!.problems = ['overloaded']
      const json = { maps, unopened: ['broken'] }
      await page.route('**/v1/maps', (route) => route.fulfill({ json }))
      await page.setViewportSize({ width: 360, height: 700 })
      await link('Maps').click()
      await page.getByText('2,000 · 2 with problems').waitFor()
      const names = (await rows.locator('th').allInnerTexts()).map((name) => name.trim())
      assert.deepEqual(names.slice(0, 4), ['broken', 'shop-1500', 'shop-1000', 'shop-0'])
      assert.equal(names.length, 200)
      assert.equal(await page.evaluate('document.documentElement.scrollWidth'), 360)
      assert.deepEqual(await page.evaluate(CLIPPED_PLACEHOLDERS), [])
      await page.getByRole('button', { name: 'Show more' }).click()
      await until('the next rows', async () => (await rows.count()) === 400)
      await page.getByLabel('Filter the maps').fill('shop-199')
      await until('the filter', async () => (await rows.count()) === 10)
    } finally {
      await browser.close()
      await web.close()
    }
  })

  it('a leaf node fails over to a healthy upstream node when the disk of its current upstream node is full', async function () {
    const disk = smallDisk(processes())
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    const { connections } = defaultConfig('')
    await fleet.found({ connections: { ...connections, leaves: 0 } })
    const second = await join({ name: 'second' }, [], path.join(disk.dir, 'data'))
    await fleet.hasAllReceipts()
    const pump = await fleet.join(PUMP)
    await pump.map('own').put(bytes('hello'), bytes('1'))
    await sees(fleet.hub, 'pump', 'hello', '1')
    const listen = (await fleet.hub.status()).addresses.map((one) => one.replace(/\/p2p\/.*/, ''))
    await fleet.hub.stop()
    const hub = await fleet.restart('hub', { listen, networkKey: fleet.path('fleet.key') })

    const memberOf = async () => (await pump.status()).leaf?.member?.name
    assert.equal(await memberOf(), 'second')
    fill(path.join(disk.dir, 'filler'))
    let readings = 0
    await until(
      'the move',
      async () => {
        if (readings < 20) await pump.map('own').put(bytes(`r${readings++}`), new Uint8Array(9_000))
        return (await memberOf()) === 'hub'
      },
      { waitMs: 4 * WAIT_MS },
    )
    await until('all readings', () => hub.map('pump').scan({ limit: 100 }).length === readings + 1)
    await second.kill()
  })
})
