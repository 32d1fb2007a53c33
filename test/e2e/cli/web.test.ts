/** `hearsay web` in a real browser, and whom its server refuses. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { chromium } from 'playwright-core'
import type { Browser, Page } from 'playwright-core'

import { databasePrefix } from '../../../src/core/data-types/index.ts'
import { Stage } from '../../tools/demo/stage.ts'
import { linked, PROJECT_ROOT, until, WAIT_MS } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'

const CHROMIUM = '/usr/bin/chromium'
const bytes = (text: string): Uint8Array => Buffer.from(text)

/** The command as somebody starts it. */
async function startWeb(
  { socket }: TestDaemon,
  ...flags: string[]
): Promise<{ link: string; web: ChildProcess }> {
  const program = path.join(PROJECT_ROOT, 'bin/hearsay')
  const web = spawn(process.execPath, [program, '--socket', socket, 'web', ...flags], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const [link] = (await once(createInterface(web.stdout), 'line')) as [string]
  return { link, web }
}

describe('hearsay web', function () {
  let stage: Stage
  let link: string
  let web: ChildProcess

  before(async () => {
    stage = new Stage()
    for (const name of ['berlin', 'oslo', 'rome']) await stage.start(name)
    await linked(stage.daemons)
    ;({ link, web } = await startWeb(stage.daemons[0]!))
  })
  after(async () => {
    web.kill()
    await stage.fleet.close()
  })

  const lack = existsSync(CHROMIUM) ? '' : ` (skipped: there is no ${CHROMIUM})`
  describe(`in a browser${lack}`, () => {
    let browser: Browser | undefined
    let page: Page

    before(async function () {
      if (lack !== '') this.skip()
      // Chromium has no sandbox for root.
      browser = await chromium.launch({ executablePath: CHROMIUM, args: ['--no-sandbox'] })
      page = await (await browser.newContext()).newPage()
      page.setDefaultTimeout(2 * WAIT_MS)
      await page.goto(link)
    })
    after(() => browser?.close())

    const shows = (text: string | RegExp): Promise<void> => page.getByText(text).first().waitFor()
    /** Only the part after `#` changes, so the page stays. */
    const open = (hash: string): Promise<unknown> => page.goto(new URL(`/${hash}`, link).href)

    it('removes the access token from the URL', async () => {
      await shows('Converged')
      assert.doesNotMatch(page.url(), /token/)
    })

    it('stays logged in after a reload, in a second tab, and after a link with a wrong token', async () => {
      await page.reload()
      await shows('Converged')
      const tab = await page.context().newPage()
      for (const address of ['/', '/?token=wrong']) {
        await tab.goto(new URL(address, link).href)
        await tab.getByText('Converged').first().waitFor()
      }
      await tab.close()
    })

    it('with --read-only shows every type of value, and has no edit controls', async () => {
      const { client } = stage.daemons[0]!
      const [field, value] = [bytes('f'), bytes('v')]
      const operations = [
        { op: 'put', key: bytes('ro-text'), value, expiresAt: Date.now() + 3_600_000 },
        { op: 'incr', key: bytes('ro-counter') },
        { op: 'hset', key: bytes('ro-hash'), field, value },
        { op: 'sadd', key: bytes('ro-set'), member: value },
      ] as const
      await client.batch(operations)
      const reader = await startWeb(stage.daemons[0]!, '--read-only')
      const tab = await browser!.newPage()
      try {
        await tab.goto(`${reader.link}#map/`)
        await tab.getByText('read-only: started with --read-only').waitFor()
        for (const { key } of operations) {
          const name = String(key)
          await tab.getByText(name).first().click()
          await tab.getByRole('heading', { name }).waitFor()
          await tab.getByText('Expiry').waitFor()
          assert.deepEqual(await tab.getByRole('button').allTextContents(), ['Close'], name)
        }
      } finally {
        await tab.close()
        reader.web.kill()
        await client.batch(operations.map(({ key }) => ({ op: 'delete', key })))
      }
    })

    it('shows "Access denied" to a new session with a wrong access token', async () => {
      const outsider = await browser!.newPage()
      await outsider.goto(new URL('/?token=wrong', link).href)
      await outsider.getByText('Access denied').waitFor()
      await outsider.close()
    })

    it('does not leak its token to another server on the same host', async () => {
      const other = createServer(({ headers }, answer) => answer.end(JSON.stringify(headers)))
      await once(other.listen(0, '127.0.0.1'), 'listening')
      const tab = await page.context().newPage()
      try {
        await tab.goto(`http://127.0.0.1:${(other.address() as AddressInfo).port}/`)
        const seen = `${await tab.content()} ${await tab.evaluate<string>('JSON.stringify(localStorage)')}`
        assert.equal(seen.includes(new URL(link).searchParams.get('token')!), false, seen)
      } finally {
        await tab.close()
        other.close()
      }
    })

    it('shows a partition and the resulting siblings, and resolves them, without a page reload', async () => {
      const [berlin, , rome] = stage.daemons as [TestDaemon, TestDaemon, TestDaemon]
      await page.evaluate(() => Object.assign(globalThis, { isSame: true }))
      await stage.isolate(rome)
      await shows('Not converged: rome is missing')
      await until('rome to be alone', async () => (await rome.client.peers()).length === 0)
      await berlin.client.put(bytes('greeting'), bytes('hello'))
      await rome.client.put(bytes('greeting'), bytes('ciao'))
      await stage.heal()
      await shows('Converged')

      await open('#map//greeting')
      const choices = page.getByRole('button', { name: 'Keep this one' })
      await choices.nth(1).waitFor()
      await page.locator('li', { hasText: 'ciao' }).getByRole('button').click()
      await shows('Resolved.')
      const { entry } = await berlin.client.getAll(bytes('greeting'))
      assert.deepEqual(
        entry?.siblings.map(({ value }) => Buffer.from(value).toString()),
        ['ciao'],
      )
      await page.getByRole('button', { name: 'Undo' }).click()
      await choices.nth(1).waitFor()
      assert.equal(await page.evaluate(() => 'isSame' in globalThis), true)
    })

    it('escapes HTML in keys and values, and updates live', async () => {
      const { client } = stage.daemons[1]!
      const text = `<b>bold<img src=x onerror="document.title='run'">`
      await open('#map/')
      await client.put(bytes(text), bytes(text))
      const row = page.getByRole('option', { name: text }).first()
      await row.click()
      await page.locator('pre', { hasText: text }).waitFor()
      assert.equal(await page.locator('img, b').count(), 0)
      assert.notEqual(await page.title(), 'run')
      await client.put(bytes(text), bytes('a later value'))
      await page.locator('pre', { hasText: 'a later value' }).waitFor()
    })

    it('finds text inside key names, and formats JSON without changing its numbers', async () => {
      const { client } = stage.daemons[0]!
      const stored = '{"id":12345678901234567890,"tags":["a, b","\\"{"],"none":{}}'
      await client.put(bytes('services/web/10.0.0.1:8080'), bytes(stored))
      await open('#map/')
      await page.getByRole('searchbox').fill('0.1:80')
      await page.getByRole('option', { name: 'services/web/10.0.0.1:8080' }).click()
      assert.equal(await page.getByRole('listbox').getByRole('option').count(), 1)
      const value = page.locator('pre', { hasText: 'tags' })
      const formatted =
        '{\n  "id": 12345678901234567890,\n  "tags": [\n    "a, b",\n    "\\"{"\n  ],\n  "none": {}\n}'
      assert.equal(await value.textContent(), formatted)
      await page.getByRole('button', { name: 'Show as stored' }).click()
      await page.getByRole('button', { name: 'Format JSON' }).waitFor()
      assert.equal(await value.textContent(), stored)
      await client.put(bytes('services/db/10.0.0.1:80'), bytes('new'))
      await page.getByRole('option', { name: 'services/db/10.0.0.1:80' }).waitFor()
      await page.getByRole('searchbox').fill('services/web/')
      await page.keyboard.press('Shift+Enter')
      await page.getByRole('option', { name: /^10\.0\.0\.1:8080/ }).waitFor()
      await open('#map/')
    })

    it('dates "converged since" from the last sample that had replication lag', async () => {
      const now = Date.now()
      const samples = [7, 0].map((lackedElsewhere, i) => {
        const at = now - 20_000 + i * 10_000
        return { at, changes: 0, repaired: 0, lackedHere: 0, lackedElsewhere, missing: 0 }
      })
      const json = { intervalMs: 10_000, settled: true, since: now - 60_000, samples }
      const tab = await page.context().newPage()
      await tab.route('**/v1/last-hour', (route) => route.fulfill({ json }))
      await tab.goto(link)
      const since = await tab.locator('.since time').getAttribute('datetime')
      assert.equal(since, new Date(now - 20_000).toISOString())
      await tab.close()
    })

    it('lists the exceptions among 1,000 daemons first, and the rest on request', async () => {
      const members = Array.from({ length: 1_000 }, (_, n) => ({
        peer: `peer-${n}`,
        name: `edge-${n}`,
        state: n === 900 ? 'away' : 'known',
        addresses: [],
      }))
      const tab = await page.context().newPage()
      try {
        await tab.route('**/v1/members', (route) => route.fulfill({ json: { members } }))
        await tab.goto(new URL('/', link).href)
        await tab.getByText('1,000 · 1 missing').waitFor()
        const names = tab.locator('table.members tbody th')
        assert.deepEqual([await names.first().textContent(), await names.count()], ['edge-900', 25])
        await tab.getByRole('button', { name: 'Show all' }).click()
        await tab.getByText('edge-999').waitFor()
      } finally {
        await tab.close()
      }
    })

    it('creates a sorted set and a list, and shows them in their order', async () => {
      const add = async (fields: Record<string, string>, button: string): Promise<void> => {
        for (const [name, text] of Object.entries(fields)) {
          await page.getByRole('textbox', { name, exact: true }).fill(text)
        }
        await page.getByRole('button', { name: button, exact: true }).click()
      }
      const rows = async (last: string): Promise<string[]> => {
        await page.locator('.parts').getByRole('rowheader', { name: last }).waitFor()
        return page.locator('.parts tbody .mono').allTextContents()
      }
      await page.getByRole('button', { name: 'New key' }).click()
      await page.getByRole('radio', { name: 'Sorted set' }).check()
      await add({ Key: 'ranks/z', 'First member': 'anna', 'First score': '2.5' }, 'Write')
      await add({ 'New member': 'ben', 'New score': '-1' }, 'Add')
      assert.deepEqual(await rows('ben'), ['ben', '-1', 'anna', '2.5'])
      await page.getByRole('button', { name: 'New key' }).click()
      await page.getByRole('radio', { name: 'List' }).check()
      await add({ Key: 'ranks/l', 'First value': 'one' }, 'Write')
      await add({ 'New value': 'another' }, 'Add')
      assert.deepEqual(await rows('another'), ['one', 'another'])
      await page.getByRole('combobox', { name: 'Order' }).selectOption('From the tail')
      await page.locator('.parts tbody tr:first-child', { hasText: 'another' }).waitFor()
      await page.getByRole('searchbox', { name: 'Search elements' }).fill('ONE')
      await page.getByRole('rowheader', { name: 'another' }).waitFor({ state: 'detached' })
      assert.deepEqual(await rows('one'), ['one'])
      await open('#map/')
      await page.getByRole('option', { name: 'ranks/ 2 keys' }).waitFor()
    })

    it('edits a hash field in a non-default Redis database, and keeps a concurrent write as a sibling', async () => {
      const { client } = stage.daemons[0]!
      const key = Buffer.from(`${databasePrefix(10)}cart`, 'latin1')
      const hset = (value: string) =>
        client.batch([{ op: 'hset', key, field: bytes('f'), value: bytes(value) }])
      const edit = async (value: string): Promise<void> => {
        await page.getByRole('button', { name: 'Edit f' }).click()
        await page.getByRole('textbox', { name: 'Value of f' }).fill(value)
      }
      await hset('first')
      await page.getByRole('combobox', { name: 'Database' }).selectOption('Database 10')
      await page.getByRole('option', { name: /^cart/ }).click()
      await page.getByRole('heading', { name: 'cart', exact: true }).waitFor()
      await edit('second')
      await page.keyboard.press('Enter')
      await page.locator('.field', { hasText: 'second' }).waitFor()
      await edit('mine')
      await hset('theirs')
      await client.batch([{ op: 'hset', key, field: bytes('later'), value: bytes('') }])
      await page.getByRole('rowheader', { name: 'later' }).waitFor()
      await page.getByRole('button', { name: 'Save' }).click()
      for (const hasText of ['mine', 'theirs'])
        await page.locator('.choices li', { hasText }).waitFor()
      await open('#map/')
    })

    it('writes a key, and deletes it after a confirmation', async () => {
      const { client } = stage.daemons[0]!
      await page.getByRole('button', { name: 'New key' }).click()
      await page.getByRole('textbox', { name: 'Key', exact: true }).fill('config/color')
      await page.getByRole('textbox', { name: 'Value' }).fill('blue')
      await page.getByRole('button', { name: 'Write' }).click()
      await page.locator('pre', { hasText: 'blue' }).waitFor()
      const found = await client.get(bytes('config/color'))
      assert.equal(found.found && Buffer.from(found.value).toString(), 'blue')
      await page.getByRole('button', { name: 'Delete' }).click()
      await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click()
      await shows('This key is not in the map.')
      assert.equal((await client.get(bytes('config/color'))).found, false)
    })
  })

  describe('rejects', () => {
    /** The status of an answer; `authorization` is that of the page unless it is given. */
    async function statusOf(
      target: string,
      headers: Record<string, string> = {},
      method = 'GET',
    ): Promise<number> {
      const { port, host, searchParams } = new URL(link)
      const authorization = `Bearer ${searchParams.get('token')}`
      const sent = request({
        host: '127.0.0.1',
        port,
        path: target,
        method,
        headers: { host, authorization, ...headers },
      })
      sent.end(method === 'POST' ? '{"op":"put","key":"a","value":"1"}' : undefined)
      const [answer] = (await once(sent, 'response')) as [{ statusCode: number; resume(): void }]
      answer.resume()
      return answer.statusCode
    }

    it('requests without the access token', async () => {
      assert.equal(await statusOf('/v1/status'), 200)
      assert.equal(await statusOf('/v1/status', { authorization: '' }), 403)
      assert.equal(await statusOf('/v1/status', { authorization: 'Bearer wrong' }), 403)
    })

    it('a foreign Host header, and cross-origin requests', async () => {
      const { origin } = new URL(link)
      assert.equal(await statusOf('/v1/status', { host: 'example.org' }), 403)
      assert.equal(await statusOf('/v1/status', { origin: 'http://127.0.0.1:1' }), 403)
      assert.equal(await statusOf('/v1/batch', {}, 'POST'), 403)
      assert.equal(await statusOf('/v1/batch', { origin: 'null' }, 'POST'), 403)
      assert.equal(await statusOf('/v1/batch', { origin }, 'POST'), 200)
    })

    it('routes that the page does not need', async () => {
      assert.equal(await statusOf('/v1/snapshot'), 404)
    })

    it('iframe embedding and third-party scripts through its Content-Security-Policy', async () => {
      const { headers } = await fetch(link)
      const policy = headers.get('content-security-policy') ?? ''
      assert.match(policy, /default-src 'none'; script-src 'self'; style-src 'self'/)
      assert.match(policy, /frame-ancestors 'none'/)
    })
  })
})
