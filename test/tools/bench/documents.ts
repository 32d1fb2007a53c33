/** A product catalogue of JSON documents, the same in every run. It compresses like real JSON. */

export interface Document {
  key: string
  json: string
}

/** Frequent letters occur several times. */
const LETTERS = 'eeettaaooiinnsshrdlcumwfgypbvk'
const VOCABULARY = 3_000

/** A key and its document have about 264 bytes. */
export function catalogue(count: number): Document[] {
  let state = 1
  const below = (limit: number): number => (state = (state * 48_271) % 2_147_483_647) % limit
  const vocabulary = Array.from({ length: VOCABULARY }, () =>
    Array.from({ length: 3 + below(7) }, () => LETTERS[below(LETTERS.length)]).join(''),
  )
  // Words at the start of the vocabulary are more frequent, as in a language.
  const words = (length: number): string =>
    Array.from({ length }, () => vocabulary[below(1 + below(VOCABULARY))]).join(' ')
  return Array.from({ length: count }, (_, i) => ({
    key: `products/${1e6 + i}`,
    json: JSON.stringify({
      ean: `40${1e5 + below(9e5)}${1e4 + below(9e4)}`,
      name: words(3),
      brand: vocabulary[below(200)],
      category: vocabulary[below(40)],
      price: below(50_000) / 100,
      currency: 'EUR',
      stock: below(500),
      description: words(9),
      updated: new Date(1.79e12 + below(2e6) * 1e3).toISOString(),
    }),
  }))
}
