/** The rule of a typed update, for drawn schemas, stored values and edits. */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import * as z from 'zod'
import { SCALE } from '../../harness/scale.ts'
import { update } from './json-writes.ts'

const TRAITS = ['strip', 'default', 'transform', 'migrate'] as const
type Trait = (typeof TRAITS)[number]

/** Each level of a value has the same fields, and the traits of that level. */
interface Node {
  v: number
  n: number
  price: number
  id?: number
  /** Only stored: no schema shows it, and each stored object has another. */
  hidden?: number
  child?: Node | undefined
  rows?: Node[][] | undefined
}

let ids = 0

function schemaOf([traits, ...deeper]: Trait[][]): z.ZodType<Node> {
  const has = (trait: Trait): boolean => traits!.includes(trait)
  const inner = deeper.length > 0 ? schemaOf(deeper) : z.never()
  const shape = {
    n: z.number(),
    price: has('transform') ? z.number().transform((cents) => cents / 100) : z.number(),
    ...(has('default') && { id: z.number().default(() => ++ids) }),
    child: inner.optional(),
    rows: z.array(z.array(inner)).optional(),
  }
  if (!has('migrate')) return z.object({ v: z.number(), ...shape }) as z.ZodType<Node>
  const old = z
    .object({ v: z.literal(1), ...shape })
    .transform((one) => ({ ...one, v: 2, n: one.n * 10 }))
  return z.union([z.object({ v: z.literal(2), ...shape }), old]) as z.ZodType<Node>
}

/** The numbers are few, so that many objects look alike. */
function nodes(depth: number): fc.Arbitrary<Node> {
  const own = { v: fc.constantFrom(1, 2), n: fc.nat(1), price: fc.constantFrom(0, 100) }
  if (depth === 1) return fc.record(own, { noNullPrototype: true })
  const rows = fc.array(fc.array(nodes(depth - 1), { maxLength: 3 }), { maxLength: 2 })
  return fc.record({ ...own, child: nodes(depth - 1), rows }, { noNullPrototype: true })
}

/** Every object of a value, with its depth, in an order that only its shape decides. */
function walk(node: Node, depth = 0): [Node, number][] {
  const inner = [node.child ?? [], node.rows ?? []].flat(2)
  return [[node, depth], ...inner.flatMap((one) => walk(one, depth + 1))]
}

const fresh = (): Node => ({ v: 2, n: 0, price: 0 })

/** `origins` has the hidden field that each object must keep. */
const EDITS: Record<string, (node: Node, origins: Map<Node, number | undefined>) => unknown> = {
  count: (node) => node.n++,
  reprice: (node) => (node.price += 5),
  remove: ({ rows }) => rows?.[0]?.shift(),
  add: ({ rows }) => rows?.[0]?.unshift(fresh()),
  replace: ({ rows }) => rows?.[0]?.splice(0, 1, fresh()),
  reverse: ({ rows }) => rows?.reverse()[0]?.reverse(),
  move: ({ rows }) => rows?.[1]?.push(...rows[0]!.splice(0, 1)),
  copyRows: (node) => node.rows && (node.rows = node.rows.map((row) => [...row])),
  copyElement: ({ rows }, origins) => {
    const old = rows?.[0]?.[0]
    if (old === undefined) return
    const copy = (rows![0]![0] = { ...old })
    if (origins.has(old)) origins.set(copy, origins.get(old))
  },
  dropChild: (node) => delete node.child,
  copyChild: (node, origins) => {
    if (node.child === undefined) return
    const copy = { ...node.child }
    // A copy has a path only below an object that has an origin.
    if (origins.has(node)) origins.set(copy, origins.get(node.child))
    node.child = copy
  },
}

const cases = fc.integer({ min: 1, max: 3 }).chain((depth) =>
  fc.record({
    levels: fc.array(fc.subarray([...TRAITS]), { minLength: depth, maxLength: depth }),
    value: nodes(depth),
    edits: fc.array(fc.tuple(fc.constantFrom(...Object.keys(EDITS)), fc.nat(4)), { maxLength: 4 }),
  }),
)

describe('a typed update of any value', () => {
  it('reads back as merge returned it, and moves no hidden field to another object', async () => {
    const property = fc.property(cases, async ({ levels, value, edits }) => {
      const schema = schemaOf(levels)
      const stored = JSON.parse(JSON.stringify(value)) as Node
      const before = walk(stored)
      for (const [at, [node, depth]] of before.entries())
        if (levels[depth]!.includes('strip')) node.hidden = at
      const origins = new Map<Node, number | undefined>()
      const asRead = new Map<Node, Node>()
      let result!: Node
      const merge = ([seen]: Node[]): Node => {
        for (const [at, [node]] of walk(seen!).entries()) origins.set(node, before[at]![0].hidden)
        for (const node of origins.keys()) asRead.set(node, structuredClone(node))
        for (const [name, at] of edits) EDITS[name]!(walk(seen!)[at]?.[0] ?? seen!, origins)
        return (result = seen!)
      }
      const has = (trait: Trait): boolean => levels.flat().includes(trait)
      let text: string
      try {
        text = await update(schema, [JSON.stringify(stored)], merge)
      } catch (error) {
        const makesElements = edits.some(([name]) => /add|replace|copyElement/.test(name))
        if (has('strip') && makesElements && /has new objects/.test(String(error))) return
        assert.ok(has('transform') && edits.length > 0, error as Error)
        return assert.match(
          (error as Error).message,
          /^k was not written: [\w.]+ would not read back/,
        )
      }

      const read = schema.parse(JSON.parse(text))
      assert.deepEqual(schema.parse(JSON.parse(text)), read, 'it reads differently each time')
      const [returned, shown] = [walk(result), walk(read)]
      // A new object gets the default of the schema.
      for (const [at, [node]] of returned.entries()) if (!('id' in node)) delete shown[at]?.[0].id
      assert.deepEqual(read, result)

      const hidden = walk(JSON.parse(text) as Node).map(([node]) => node.hidden)
      const isWhole = has('migrate') && hidden.every((one) => one === undefined)
      if (isWhole) return
      for (const [at, [node]] of returned.entries()) {
        // A new object that equals one that was read cannot be told from a copy of it.
        const alike = [...asRead].filter(
          ([, old]) => !asRead.has(node) && isDeepStrictEqual(old, node),
        )
        const allowed = [node, ...alike.map(([one]) => one)].map((one) => origins.get(one))
        assert.ok(allowed.includes(hidden[at]), `object ${at} has the hidden field ${hidden[at]}`)
      }
    })
    await fc.assert(property, { numRuns: 300 * SCALE })
  })
})
