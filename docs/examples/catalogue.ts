/**
 * A large catalogue that is read everywhere while it is updated in one place.
 *
 * Each daemon has the whole catalogue, so a read needs no network. Updates go in batches of 1,000, which share one fsync.
 * The daemon indexes the fields that filters use, so a product needs only one key.
 */
import { connect } from 'hearsay/client'
import type { Client, Write } from 'hearsay/client'

const BATCH = 1000

export interface Product {
  name: string
  barcode: string
  category: string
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

/** In double quotes a value is a text, whatever characters the scanner has sent. */
export async function byBarcode(map: Client, barcode: string): Promise<Product | undefined> {
  return (await find(map, [`barcode=${JSON.stringify(barcode)}`]))[0]
}

export function cheaperThan(map: Client, category: string, price: number): Promise<Product[]> {
  return find(map, [`category=${JSON.stringify(category)}`, `price<${price}`])
}

async function find(map: Client, whereJson: string[]): Promise<Product[]> {
  const found: Product[] = []
  for await (const { value } of map.list('products/', { whereJson })) {
    found.push(JSON.parse(value) as Product)
  }
  return found
}

// Runs only if this file is the program, not if it is imported.
if (process.argv[1] === import.meta.filename) {
  const map = await connect()
  const tea = { name: 'Tea', price: 3.5, barcode: '4017', category: 'drinks' }
  await update(map, new Map([[17, tea]]))
  console.log(await byBarcode(map, '4017'))
}
