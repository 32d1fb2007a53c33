/** Evicts the oldest entry, by insertion order, if there are more than `max`. Returns its key. */
export function evictOldest<K>(entries: Map<K, unknown> | Set<K>, max: number): K | undefined {
  if (entries.size <= max) return undefined
  const [oldest] = entries.keys()
  entries.delete(oldest!)
  return oldest
}
