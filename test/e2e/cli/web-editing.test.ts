/** Editing and finding keys in the web UI, in a real browser: nothing that was typed gets lost. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { chromium } from 'playwright-core'
import type { Browser, Page } from 'playwright-core'

import { startWeb } from '../../../src/cli/web/server.ts'
import type { Web } from '../../../src/cli/web/server.ts'
import { databasePrefix } from '../../../src/core/data-types/index.ts'
import { defaultConfig } from '../../../src/index.ts'
import { bytes, skipBecause, until, WAIT_MS } from '../../harness/daemons.ts'
import { hasSynced, MapFleet, sees, textOf } from '../../harness/map-fleet.ts'

const CHROMIUM = '/usr/bin/chromium'
const HOUR_MS = 3_600_000

describe('the keys in the web UI', () => {
  const fleet = new MapFleet()
  let browser: Browser
  let web: Web
  let page: Page

  before(async function () {
    if (!existsSync(CHROMIUM)) skipBecause(this, `there is no ${CHROMIUM}`)
    browser = await chromium.launch({ executablePath: CHROMIUM })
  })
  after(() => browser?.close())
  beforeEach(async () => {
    await hasSynced(await fleet.found(), 'default')
    web = await startWeb({ socketPath: defaultConfig(fleet.path('hub')).socket.path }, 0)
    page = await browser.newPage()
    page.setDefaultTimeout(2 * WAIT_MS)
  })
  afterEach(async () => {
    await page.close()
    await web.close()
    await fleet.end()
  })

  const open = (hash: string) => page.goto(web.link + hash)
  const box = (name: string) => page.getByRole('textbox', { name, exact: true })
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  const row = (name: string) => page.getByRole('listbox').getByRole('option', { name })
  const shows = (text: string | RegExp) => page.getByText(text).first().waitFor()
  const showsValue = (hasText: string) => page.locator('pre', { hasText }).waitFor()
  const put = (key: string, value: string, options = {}) =>
    fleet.hub.put(bytes(key), bytes(value), options)
  const hset = (key: string, field: string, value: string, more = {}) =>
    fleet.hub.write([
      { op: 'hset', key: bytes(key), field: bytes(field), value: bytes(value), ...more },
    ])
  const valuesOf = (key: string): string[] =>
    fleet.hub.get(bytes(key))?.siblings.map(({ value }) => Buffer.from(value).toString()) ?? []
  const hoursLeft = (key: string): number =>
    Math.round((fleet.hub.get(bytes(key))!.siblings[0]!.expiresAt! - Date.now()) / HOUR_MS)
  const restart = async () => {
    fleet.hub = await fleet.restart('hub', { networkKey: fleet.path('fleet.key') })
  }
  const lists = (...names: string[]) =>
    until(
      `the rows ${names.join()}`,
      async () => (await page.locator('.row .name').allTextContents()).join() === names.join(),
    )

  async function edit(key: string, text: string): Promise<void> {
    await open(`#map//${key}`)
    await button('Edit').click()
    await box('Value').fill(text)
  }

  async function makeSiblings(key: string, ...values: string[]): Promise<void> {
    const { token } = await put(key, 'first')
    for (const value of values) await put(key, value, { token })
  }

  it('keeps a new field while the daemon is down, and drops the error when it is back', async () => {
    await hset('h', 'a', 'x')
    await open('#map//h')
    await box('New field').fill('city')
    await box('New value').fill('Bern')
    await fleet.hub.stop()
    await shows('The daemon does not answer')
    await button('Write').click()
    await shows('Failed:')
    assert.deepEqual(
      [await box('New field').inputValue(), await box('New value').inputValue()],
      ['city', 'Bern'],
    )
    await restart()
    await until('no error', async () => (await page.getByRole('alert').count()) === 0)
    await button('Write').click()
    await page.getByRole('rowheader', { name: 'city' }).waitFor()
    assert.equal(await box('New field').inputValue(), '')
  })

  it('keeps a wrong score with its error, also when the sorted set is deleted', async () => {
    await fleet.hub.write([{ op: 'zadd', key: bytes('z'), member: bytes('a'), score: 1 }])
    await open('#map//z')
    await box('New member').fill('ben')
    await box('New score').fill('1,5')
    await button('Add').click()
    await shows('Failed: "score" must be a number')
    assert.equal(await box('New score').inputValue(), '1,5')
    await fleet.hub.delete(bytes('z'))
    await shows('This key is not in the map.')
    await box('New score').fill('1.5')
    await button('Add').click()
    await page.getByRole('row', { name: 'ben 1.5' }).waitFor()
  })

  it('keeps an edit while the key gains a sibling, and replaces neither', async () => {
    const { token } = await put('k', 'old')
    await edit('k', 'mine')
    for (const value of ['one', 'two']) await put('k', value, { token })
    await shows('2 values.')
    assert.equal(await box('Value').inputValue(), 'mine')
    await shows('This key has changed meanwhile')
    await button('Save').click()
    await shows('3 values.')
    assert.deepEqual(valuesOf('k'), ['mine', 'two', 'one'])
  })

  for (const end of ['is deleted', 'expires']) {
    it(`keeps an edit while the key ${end}`, async () => {
      await put('k', 'old', { expiresAt: Date.now() + HOUR_MS })
      await edit('k', 'mine')
      const key = bytes('k')
      await fleet.hub.write([
        end === 'expires'
          ? { op: 'expire', key, expiresAt: Date.now() + 50 }
          : { op: 'delete', key },
      ])
      await shows('This key was deleted, or has expired')
      await button('Save').click()
      await showsValue('mine')
      assert.equal(fleet.hub.get(key)!.siblings[0]!.expiresAt, undefined)
    })
  }

  it('keeps drafts after a click on another row, Esc and another view, and asks before a reload', async () => {
    await hset('other', 'f', 'x')
    await put('k', 'old')
    await edit('k', 'mine')
    await row('other').click()
    await button('Edit f').click()
    await box('Value of f').fill('field')
    await page.keyboard.press('Escape')
    await button('New key').click()
    await box('Value').fill('new')
    await page.getByRole('listbox').press('Escape')
    await shows('Select a key')
    for (const name of ['Fleet', 'Keys'])
      await page.getByRole('link', { name, exact: true }).click()
    const asked = page.waitForEvent('dialog')
    await page.evaluate('void setTimeout(() => location.reload())')
    await (await asked).dismiss()
    for (const [name, label, text] of [
      ['k', 'Value', 'mine'],
      ['other', 'Value of f', 'field'],
      ['(new key)', 'Value', 'new'],
    ] as const) {
      await button(name).click()
      await until(text, async () => (await box(label).inputValue()) === text)
      await button('Discard draft').click()
    }
    await page.getByText('Not written yet').waitFor({ state: 'detached' })
  })

  it('undoes a resolution so that reads show the same value as before', async () => {
    await makeSiblings('k', 'a', 'b', 'c')
    await open('#map//k')
    for (const kept of [0, 2]) {
      await button('Keep this one').nth(kept).click()
      await button('Undo').click()
      await shows('3 values.')
      assert.deepEqual(valuesOf('k'), ['c', 'b', 'a'])
    }
  })

  it('offers no Undo once others have written the key', async () => {
    await makeSiblings('k', 'a', 'b')
    await open('#map//k')
    await button('Keep this one').first().click()
    await button('Undo').waitFor()
    for (const value of ['later', 'latest']) await put('k', value)
    await showsValue('latest')
    assert.equal(await button('Undo').count(), 0)
  })

  it('removes the chosen element of a list, and adds one for a double click', async () => {
    const push = (value: string) => ({ op: 'rpush', key: bytes('l'), value: bytes(value) }) as const
    await fleet.hub.write(['a', 'tpyo', 'b', 'a'].map(push))
    const has = (...all: string[]) =>
      until(
        all.join(),
        async () => (await page.getByRole('rowheader').allTextContents()).join() === all.join(),
      )
    await open('#map//l')
    await box('New value').fill('c')
    await button('Add').dblclick({ delay: 100 })
    await has('a', 'tpyo', 'b', 'a', 'c')
    await button('Remove tpyo').click()
    await has('a', 'b', 'a', 'c')
    await page.getByRole('combobox', { name: 'Order' }).selectOption('From the tail')
    await has('c', 'a', 'b', 'a')
    await button('Remove a').first().click()
    await has('c', 'b', 'a')
    await fleet.hub.write(['b', 'd', 'b'].map(push))
    await has('b', 'd', 'b', 'c', 'b', 'a')
    await button('Remove b').nth(1).click()
    await has('b', 'd', 'c', 'b', 'a')
  })

  it('follows a key that was created outside of the open folder', async () => {
    const peer = await fleet.join({ name: 'peer' })
    await open('#map/f%2F')
    await button('New key').click()
    await box('Key').fill('other/key')
    await box('Value').fill('mine')
    await button('Write').click()
    await showsValue('mine')
    await sees(peer, 'default', 'other/key', 'mine')
    await peer.put(bytes('other/key'), bytes('theirs'))
    await showsValue('theirs')
  })

  it('blames an outage, and not the version, in the view of the fleet', async () => {
    await open('#map/')
    await shows('All keys (0)')
    await fleet.hub.stop()
    await shows('The daemon does not answer')
    await page.getByRole('link', { name: 'Fleet' }).click()
    const charts = page.locator('.panel', { hasText: 'Last hour' })
    await until('the failure', async () => !(await charts.innerText()).includes('Loading'))
    assert.doesNotMatch(await charts.innerText(), /version/)
    await restart()
    await page.locator('.charts').waitFor()
  })

  it('gives a new key and an edit their TTL in the same write, and explains a wrong one', async () => {
    let writes = 0
    page.on('request', (request) => (writes += Number(request.url().endsWith('/v1/batch'))))
    await open('#map/')
    await button('New key').click()
    await box('Key').fill('s')
    await page.getByRole('radio', { name: 'Set', exact: true }).check()
    await box('First member').fill('m')
    await box('TTL').fill('60')
    await button('Write').click()
    await shows('a TTL is a number above 0 with a unit')
    await box('TTL').fill('1 hour')
    await button('Write').click()
    await page.getByRole('rowheader', { name: 'm' }).waitFor()
    await put('k', 'old', { expiresAt: Date.now() + 9 * HOUR_MS })
    await row('k').click()
    await button('Edit').click()
    await box('Value').fill('mine')
    await box('TTL').fill('2h')
    await button('Save').click()
    await showsValue('mine')
    assert.deepEqual(
      [hoursLeft('s'), hoursLeft('k'), textOf(fleet.hub, 'k'), writes],
      [1, 2, 'mine', 2],
    )
  })

  it('opens the first hit with Enter, goes to it with the arrow, and keeps the search after a reload', async () => {
    for (const key of ['a', 'x/needle-1', 'y/needle-2']) await put(key, `of ${key}`)
    await open('#map/')
    const search = page.getByRole('searchbox')
    await search.fill('needle')
    await search.press('Enter')
    await showsValue('of x/needle-1')
    await page.reload()
    await lists('x/needle-1', 'y/needle-2')
    assert.equal(await search.inputValue(), 'needle')
    await search.press('ArrowDown')
    for (const key of ['ArrowDown', 'Enter']) await page.keyboard.press(key)
    await showsValue('of y/needle-2')
  })

  it('filters by field, lists the keys with conflicts, and shows a record as JSON', async () => {
    await put('p/cheap', '{"price":5}')
    await put('p/dear', '{"price":500}')
    await hset('p/record', 'id', '12345678901234567890')
    await hset('p/record', 'price', '8')
    await hset('p/record', 'price', '7', { beside: true })
    await makeSiblings('two', 'a', 'b')
    await open('#map/')
    await box('Filter by field').fill('price<50')
    await page.keyboard.press('Enter')
    await lists('p/cheap', 'p/record')
    await page.getByRole('checkbox', { name: 'Conflicts' }).check()
    await lists('p/record')
    await box('Filter by field').fill('')
    await page.keyboard.press('Enter')
    await lists('p/record', 'two')
    await row('p/record').click()
    assert.equal(
      await page.locator('pre').textContent(),
      '{\n  "id": 12345678901234567890,\n  "price": 7\n}',
    )
    await button('Keep this one').first().click()
    await lists('two')
  })

  it('shows line breaks, spaces at the end, and the rest of a long value', async () => {
    await hset('h', 'trail ', 'one\ntwo')
    await put('long', `${'x '.repeat(50_000)}the end`)
    await fleet.hub.put(Buffer.from(`${databasePrefix(1)}k`, 'latin1'), bytes('elsewhere'))
    await open('#map//h')
    assert.equal(await page.locator('.field > span').innerText(), 'one\ntwo')
    await page.getByRole('rowheader').locator('.blank').waitFor()
    await shows('All keys (2)')
    await row('long').click()
    await button('Show all 100,007 characters').click()
    await showsValue('the end')
  })

  it('shows a field and its buttons beside the first line of a long value', async () => {
    await hset('h', 'notes', 'line\n'.repeat(200))
    await open('#map//h')
    const { height } = page.viewportSize()!
    for (const one of [page.getByText('notes', { exact: true }), button('Remove notes')]) {
      const top = await one.evaluate((element) => {
        const range = element.ownerDocument.createRange()
        range.selectNodeContents(element)
        return range.getBoundingClientRect().top as number
      })
      assert.ok(top < height, `${top} is below the window`)
    }
  })

  it('leads from the name of a leaf to its keys, and credits its writes to that name', async () => {
    const pump = await fleet.join({ name: 'pump', leaf: true, ownMap: true })
    await until('the own map', () => pump.map('own').put(bytes('pressure'), bytes('7')))
    await sees(fleet.hub, 'pump', 'pressure', '7')
    await open('#leaves')
    await page.getByRole('link', { name: 'pump', exact: true }).click()
    await row('pressure').click()
    await shows('by pump,')
  })
})
