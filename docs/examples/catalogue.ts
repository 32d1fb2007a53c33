/**
 * A large catalogue that is read everywhere while it is updated in one place.
 *
 * Each daemon has the whole catalogue, so a read needs no network. Updates go in batches of 1,000, which share one fsync.
 */
import { connect } from 'hearsay/client'
import type { Client, Write } from 'hearsay/client'

const BATCH = 1000

export interface Product {
  name: string
  price: number
}

const keyOf = (id: number): string => `products/${String(id).padStart(8, '0')}`

/** For the one writer. */
export async function update(map: Client, products: Map<number, Product>): Promise<void> {
  const writes = [...products].map(([id, product]): Write => {
    return { op: 'put', key: keyOf(id), value: JSON.stringify(product) }
  })
  for (let i = 0; i < writes.length; i += BATCH) await map.batch(writes.slice(i, i + BATCH))
}

/** For readers. */
export async function product(map: Client, id: number): Promise<Product | undefined> {
  const text = await map.get(keyOf(id))
  return text === undefined ? undefined : (JSON.parse(text) as Product)
}

/** The daemon filters, so only the matching products are sent. */
export async function cheaperThan(map: Client, price: number): Promise<Product[]> {
  const found: Product[] = []
  for await (const { value } of map.list('products/', { whereJson: `price<${price}` })) {
    found.push(JSON.parse(value) as Product)
  }
  return found
}

// Runs only if this file is the program, not if it is imported.
if (process.argv[1] === import.meta.filename) {
  const map = await connect()
  await update(map, new Map([[17, { name: 'Tea', price: 3.5 }]]))
  console.log(await product(map, 17))
}
