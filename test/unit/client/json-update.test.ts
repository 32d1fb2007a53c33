/** What a typed update stores. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import * as z from 'zod'
import { put, update } from './json-writes.ts'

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

  it('removes a field that merge has left out', async () => {
    const schema = Item.extend({ note: z.string().optional() })
    const text = await update(schema, ['{"price":1999,"stock":5,"note":"a"}'], ([one]) => ({
      price: one!.price,
      stock: 5,
    }))
    assert.equal(text, '{"price":1999,"stock":5}')
  })

  it('is refused if a changed field would read back transformed, also for an absent key', async () => {
    for (const texts of [['{"price":1999,"stock":5}'], []])
      await assert.rejects(
        update(Item, texts, () => ({ price: 25, stock: 5 })),
        {
          code: 'INVALID_VALUE',
          message: /^k was not written: price would not read back/,
        },
      )
  })

  it('keeps the text of a value that the schema turns into a Date, until it is changed', async () => {
    const schema = z.object({ at: z.coerce.date(), n: z.number() })
    const stored = ['{"at":0,"n":1,"by":"a"}']
    assert.equal(
      await update(schema, stored, ([one]) => ({ ...one, n: 2 })),
      '{"at":0,"n":2,"by":"a"}',
    )
    const later = '{"at":"1970-01-01T00:00:01.000Z","n":1,"by":"a"}'
    assert.equal(await update(schema, stored, ([one]) => (one!.at.setTime(1000), one)), later)
    assert.equal(
      await update(schema, stored, () => JSON.parse(later.replace(',"by":"a"', ''))),
      later,
    )
  })

  it('follows the elements of an array when they move and change', async () => {
    const text = await update(Cart, [cart(line('a'), line('b'), line('c'))], ([one]) => {
      const [, b, c] = one!.items
      return { items: [c, Object.assign(b!, { n: 2 })] }
    })
    assert.equal(text, cart(line('c'), line('b', 2)))
  })

  describe('of a clone', () => {
    const schema = z.object({ name: z.string(), all: z.array(z.object({ sku: z.string() })) })
    const [tea, jam] = ['{"sku":"tea","used":true}', '{"sku":"jam","used":false}']
    const text = (all: string[], name = 'A'): string => `{"name":"${name}","all":[${all.join()}]}`
    const edit = (all: string[], change: (draft: z.infer<typeof schema>) => unknown) =>
      update(schema, [text(all)], ([old]) => {
        const draft = structuredClone(old!)
        change(draft)
        return draft
      })

    it('keeps the text of each element that equals what was read at its index', async () => {
      assert.equal(await edit([tea, jam], (one) => (one.name = 'B')), text([tea, jam], 'B'))
      assert.equal(await edit([tea, jam], ({ all }) => all.pop()), text([tea]))
      assert.equal(
        await edit([tea, jam], ({ all }) => all.push({ sku: 'tv' })),
        text([tea, jam, '{"sku":"tv"}']),
      )
    })

    it('is refused if an element with stripped fields may have changed or moved', async () => {
      const refused = { code: 'INVALID_VALUE', message: /all has new objects/ }
      await assert.rejects(
        edit([tea, jam], ({ all }) => (all[1]!.sku = 'tv')),
        refused,
      )
      await assert.rejects(
        edit([tea, jam], ({ all }) => all.shift()),
        refused,
      )
      await assert.rejects(
        edit([tea, '{"sku":"tea","used":false}'], ({ all }) => all.shift()),
        refused,
      )
    })

    it('may replace an element without stripped fields', async () => {
      assert.equal(
        await edit([tea, '{"sku":"jam"}'], ({ all }) => (all[1]!.sku = 'tv')),
        text([tea, '{"sku":"tv"}']),
      )
    })
  })

  it('takes a new element in the place of one that has moved to another array', async () => {
    const list = z.array(z.object({ n: z.number() }))
    const text = await update(
      z.object({ a: list, b: list }),
      ['{"a":[{"n":1,"by":"x"}],"b":[]}'],
      ([one]) => ({ a: [{ n: 2 }], b: one!.a }),
    )
    assert.equal(text, '{"a":[{"n":2}],"b":[{"n":1,"by":"x"}]}')
  })

  it('keeps a field that is read as a bigint, and stores a new one as its digits', async () => {
    for (const id of [z.coerce.bigint(), z.string().transform(BigInt)]) {
      const [schema, stored] = [z.object({ id, n: z.number() }), [`{"id":"${LONG}","n":1}`]]
      assert.equal(
        await update(schema, stored, ([one]) => ({ ...one, n: 2 })),
        `{"id":"${LONG}","n":2}`,
      )
      assert.equal(await update(schema, stored, () => ({ id: 7n, n: 1 })), '{"id":"7","n":1}')
    }
  })

  it('takes input that the schema normalises, also beside a transform that it must not repeat', async () => {
    const schema = Item.extend({ name: z.string().trim(), id: z.string().transform(BigInt) })
    const text = (name: string): string => `{"price":1999,"stock":5,"id":"7","name":"${name}"}`
    assert.equal(
      await update(schema, [text('A')], ([one]) => ({ ...one, name: 'Anna ' })),
      text('Anna '),
    )
    await assert.rejects(
      update(schema, [text('A')], ([one]) => ({ ...one, name: 'Anna ', price: 25 })),
      { message: /price would not read back/ },
    )
  })

  it('moves the stripped fields of an object with it to another field', async () => {
    const schema = z.record(z.string(), z.object({ n: z.number() }))
    const text = await update(schema, ['{"a":{"n":1,"by":"a"},"b":{"n":1,"by":"b"}}'], ([one]) => ({
      a: one!['b'],
      b: one!['a'],
    }))
    assert.equal(text, '{"a":{"n":1,"by":"b"},"b":{"n":1,"by":"a"}}')
  })

  it('gives no element the stripped fields of another if the schema sorts them', async () => {
    const list = z
      .array(z.object({ n: z.number() }))
      .transform((all) => all.toSorted((a, b) => a.n - b.n))
    const stored = ['[{"n":2,"by":"b"},{"n":1,"by":"a"}]']
    assert.equal(await update(list, stored, ([all]) => all), stored[0])
    const text = await update(list, stored, ([all]) => all!.map((one) => ((one.n *= 10), one)))
    assert.equal(text, '[{"n":10},{"n":20}]')
  })

  it('stores a migrated record whole, unless that rounds a number', async () => {
    const fields = { id: z.number(), price: z.number() }
    const schema = z.union([
      z.object({ v: z.literal(2), ...fields }),
      z
        .object({ v: z.literal(1), ...fields })
        .transform((old) => ({ ...old, v: 2, price: old.price * 100 })),
    ])
    const reprice = (id: string) =>
      update(schema, [`{"v":1,"id":${id},"price":3}`], ([one]) => ({ ...one, price: 500 }))
    assert.equal(await reprice('7'), '{"v":2,"id":7,"price":500}')
    await assert.rejects(reprice(LONG), { code: 'INVALID_VALUE', message: /id is a long number/ })
  })

  it('does not show a stripped field when another branch of a union takes it', async () => {
    const schema = z.discriminatedUnion('t', [
      z.object({ t: z.literal('a') }),
      z.object({ t: z.literal('b'), y: z.number().default(0) }),
    ])
    assert.equal(await update(schema, ['{"t":"a","y":7}'], () => ({ t: 'b' })), '{"t":"b","y":0}')
  })

  it('does not let a removed field come back from a stripped one', async () => {
    const schema = z
      .object({ name: z.string().optional() })
      .transform(({ name }) => ({ title: name }))
    assert.equal(await update(schema, ['{"name":"a"}'], () => ({})), '{}')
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
      const removed = update(schema, [text], ([all]) => structuredClone(all!.slice(1)))
      await assert.rejects(removed, { code: 'INVALID_VALUE', message: /0(.id)? is a long number/ })
      assert.equal(await update(schema, [text], ([all]) => all!.slice(2)), '[5]')
      assert.equal(await update(schema, [text], ([all]) => [...all!]), text)
    }
    const objects = await update(schema, [`[{"id":${LONG}},{"id":${twin}}]`], ([all]) =>
      all!.slice(1),
    )
    assert.equal(objects, `[{"id":${twin}}]`)
    const repeated = await update(schema, [`[${LONG},${LONG}]`], ([all]) => all!.slice(1))
    assert.equal(repeated, `[${LONG}]`)
  })

  it('keeps the stored text of each part, whichever sibling it came from', async () => {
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
    const optional = z
      .object({ name: z.string().optional() })
      .transform(({ name }) => ({ title: name }))
    for (const schema of [renamed, optional]) {
      const lost = update<unknown>(schema, ['{"name":"a"}'], () => ({ title: 'b' }))
      await assert.rejects(lost, { code: 'INVALID_VALUE', message: /title would not read back/ })
    }
  })

  it('stores exactly what merge returns if the schema changes nothing', async () => {
    await fc.assert(
      fc.property(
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

describe('the defaults of a typed write', () => {
  let ids = 0
  const id = z.number().default(() => ++ids)

  it('are stored, also in an array, and also if they seem constant as a clock does', async () => {
    const schema = z.object({ day: z.number().default(() => 7), lines: z.array(z.object({ id })) })
    assert.match(await put(schema, { lines: [{}] }), /^{"lines":\[{"id":\d+}],"day":7}$/)
  })

  it('are stored with the values that merge has seen', async () => {
    let seen = 0
    const text = await update(
      z.object({ id, n: z.number() }),
      [`{"n":1,"by":${LONG}}`],
      ([one]) => {
        seen = one!.id
        return { ...one, n: 2 }
      },
    )
    assert.equal(text, `{"n":2,"by":${LONG},"id":${seen}}`)
  })

  it('fill in what merge has left out', async () => {
    assert.match(await update(z.object({ id }), [], () => ({})), /^{"id":\d+}$/)
  })

  it('do not include a computed field, or one that would read back differently', async () => {
    const schema = z.object({ price: euros.default(5) }).transform((one) => ({ ...one, tax: 1 }))
    assert.equal(await put(schema, {}), '{}')
  })

  it('do not include a field of a migration, or a method', async () => {
    const old = z
      .object({ euros: z.number() })
      .transform(({ euros }) => ({ cents: euros * 100, show: () => '' }))
    const schema = z.union([z.object({ cents: z.number() }), old])
    assert.equal(await put(schema, { euros: 3 }), '{"euros":3}')
    assert.equal(await update(schema, ['{"euros":3}'], ([one]) => ({ ...one })), '{"euros":3}')
  })

  it('refuse the write if they vary and cannot be stored', async () => {
    const schema = z.object({}).transform(() => ({ id: ++ids }))
    await assert.rejects(put(schema, {}), {
      code: 'INVALID_VALUE',
      message: /id would read differently each time/,
    })
  })
})
