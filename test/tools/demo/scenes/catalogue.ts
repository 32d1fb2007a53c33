/** Plays the recipe docs/examples/catalogue.ts on three daemons. */
import { byBarcode, product, update } from '../../../../docs/examples/catalogue.ts'
import type { Product } from '../../../../docs/examples/catalogue.ts'
import type { Scene } from './scene.ts'

const PRODUCTS = 50_000

export async function play({ berlin, rome, heal }: Scene): Promise<void> {
  const catalogue = (price: number): Map<number, Product> =>
    new Map(
      Array.from({ length: PRODUCTS }, (_, id) => [
        id,
        { name: `Product ${id}`, barcode: `40${id}`, category: 'tea', price },
      ]),
    )
  const seconds = (from: number): string => `${((performance.now() - from) / 1000).toFixed(1)} s`

  let start = performance.now()
  await update(berlin, catalogue(10))
  console.log(`berlin has written ${PRODUCTS} products in ${seconds(start)}`)
  await heal()
  console.log(`all machines have them after ${seconds(start)}`)

  start = performance.now()
  const ended = new AbortController()
  const updated = update(berlin, catalogue(12)).finally(() => ended.abort())
  const reads = { old: 0, new: 0, missing: 0 }
  for (let id = 0; !ended.signal.aborted; id = (id + 7919) % PRODUCTS) {
    const price = (await product(rome, id))?.price
    reads[price === 10 ? 'old' : price === 12 ? 'new' : 'missing']++
  }
  await updated
  console.log(`berlin has changed every price in ${seconds(start)}; meanwhile rome has read`)
  console.log(`  ${reads.old} old prices, ${reads.new} new ones, ${reads.missing} missing`)
  await heal()
  console.log(`rome reads the new price now: ${(await product(rome, 17))?.price}`)
  console.log(`rome finds the barcode 4017: ${(await byBarcode(rome, '4017'))?.name}`)
}
