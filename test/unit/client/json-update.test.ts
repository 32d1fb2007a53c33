/** What a typed update stores. */
import assert from 'node:assert/strict'
import fc from 'fast-check'
import * as z from 'zod'
import { JsonClient } from '../../../src/client/json-client.ts'
import type { Schema } from '../../../src/client/json-client.ts'

/** The text that replaces these siblings. */
async function update<T>(
  schema: Schema<T, unknown>,
  texts: string[],
  merge: (values: T[]) => unknown,
): Promise<string> {
  let stored = ''
  const map = {
    update: async (_key: string, mergeTexts: (texts: string[]) => Promise<string>) =>
      (stored = await mergeTexts(texts)),
  }
  await new JsonClient(map as never, schema).update('k', merge)
  return stored
}

const LONG = '1234567890123456789'
const euros = z.number().transform((cents) => cents / 100)
const Item = z.object({ price: euros, stock: z.number() })
const Cart = z.object({
  items: z.array(z.object({ sku: z.string(), price: euros, n: z.number() })),
})
const line = (sku: string, n = 1): string => `{"sku":"${sku}","price":1999,"n":${n},"by":"${sku}"}`
const cart = (...lines: string[]): string => `{"items":[${lines.join()}]}`

describe('a typed update', () => {
  it('keeps long numbers, the form of numbers, the order of fields and stripped fields', async () => {
    const text = (stock: number) => `{"id":${LONG},"2":1.50,"1":[1e400],"stock":${stock}}`
    const shape = { stock: z.number() }
    for (const schema of [z.looseObject(shape), z.object(shape)])
      assert.equal(await update(schema, [text(5)], ([one]) => ({ ...one, stock: 4 })), text(4))
  })

  it('applies no transform twice, also if merge mutates its argument', async () => {
    const text = await update(Item, ['{"price":1999,"stock":5}'], ([one]) => (one!.stock--, one))
    assert.equal(text, '{"price":1999,"stock":4}')
  })

  it('takes a changed field as input of the schema, and removes one that merge has left out', async () => {
    const schema = Item.extend({ note: z.string().optional() })
    const text = await update(schema, ['{"price":1999,"stock":5,"note":"a"}'], () => ({
      price: 2500,
      stock: 5,
    }))
    assert.equal(text, '{"price":2500,"stock":5}')
  })

  it('keeps a value that the schema turns into an object of a class, and stores no default', async () => {
    const schema = z.object({
      at: z.coerce.date(),
      tags: z.array(z.string()).default([]),
      n: z.number(),
    })
    const text = await update(schema, ['{"at":0,"n":1}'], ([one]) => ({ ...one, n: 2 }))
    assert.equal(text, '{"at":0,"n":2}')
  })

  it('follows the elements of an array when they move and change', async () => {
    const text = await update(Cart, [cart(line('a'), line('b'), line('c'))], ([one]) => {
      const [, b, c] = one!.items
      return { items: [c, { ...b, n: 2 }] }
    })
    assert.equal(text, cart(line('c'), line('b', 2)))
  })

  it('keeps the stripped fields of equal elements apart if one of them changes', async () => {
    const schema = z.array(z.object({ n: z.number() }))
    const text = await update(schema, ['[{"n":1,"by":"a"},{"n":1,"by":"b"}]'], ([all]) => {
      all![0]!.n++
      return all
    })
    assert.equal(text, '[{"n":2,"by":"a"},{"n":1,"by":"b"}]')
  })

  it('does not guess which of two long numbers is left if both are rounded alike', async () => {
    const twin = `${BigInt(LONG) - 1n}`
    const schema = z.array(z.unknown())
    for (const text of [`[${LONG},${twin},5]`, `[{"id":${LONG}},{"id":${twin}},5]`]) {
      const removed = update(schema, [text], ([all]) => all!.slice(1))
      await assert.rejects(removed, { code: 'INVALID_VALUE', message: /0 .*long number/ })
      assert.equal(await update(schema, [text], ([all]) => all!.slice(2)), '[5]')
      const both = await update(schema, [text], ([all]) => all!.slice(0, 2))
      assert.equal(both, text.replace(',5]', ']'))
    }
    const repeated = await update(schema, [`[${LONG},${LONG}]`], ([all]) => all!.slice(1))
    assert.equal(repeated, `[${LONG}]`)
  })

  it('takes each part from the sibling that has it', async () => {
    const text = await update(Cart, [cart(line('a')), cart(line('b'))], (all) => ({
      items: all.flatMap(({ items }) => items),
    }))
    assert.equal(text, cart(line('a'), line('b')))
  })

  it('removes the right element if the schema sorts them', async () => {
    const schema = z.array(z.string()).transform((all) => all.toSorted())
    assert.equal(await update(schema, ['["c","a","b"]'], ([all]) => all!.slice(1)), '["b","c"]')
  })

  it('is refused if it would round a number, or lose a change', async () => {
    const moved = update(z.looseObject({}), [`{"id":${LONG}}`], ([one]) => ({ old: one!['id'] }))
    await assert.rejects(moved, { code: 'INVALID_VALUE', message: /old is a long number/ })
    const renamed = z.object({ name: z.string() }).transform(({ name }) => ({ title: name }))
    const lost = update(renamed, ['{"name":"a"}'], () => ({ title: 'b' }))
    await assert.rejects(lost, { code: 'INVALID_VALUE', message: /title is computed/ })
  })

  it('stores exactly what merge returns if the schema changes nothing', async () => {
    await fc.assert(
      fc.asyncProperty(
        fc.array(fc.json(), { minLength: 1, maxLength: 2 }),
        fc.json(),
        async (old, next) => {
          const mix = (values: unknown[]) => ({
            a: [JSON.parse(next), ...values.toReversed()],
            b: JSON.parse(next),
          })
          const texts = old.map((text) => `{"a":[${text}],"b":${text}}`)
          const expected = JSON.stringify(mix(old.map((text) => JSON.parse(text))))
          const stored = await update(z.any(), texts, (all) => mix(all.map((one) => one.b)))
          assert.deepEqual(JSON.parse(stored), JSON.parse(expected))
        },
      ),
    )
  })
})
