import { KIND_REGISTER, makeItem } from '../../src/core/items/item.ts'
import type { Hash, Item } from '../../src/core/items/item.ts'

export function makeRegister(item: Parameters<typeof makeItem>[1], hash: Hash): Item {
  return makeItem(KIND_REGISTER, item, hash)
}
