/** The name that was probably meant by a misspelt one. Capitals, underscores and hyphens do not count. */
import leven from 'leven'

export const normalizeName = (text: string): string => text.toLowerCase().replace(/[_-]/g, '')

/** Undefined if no name is similar enough. */
export function findClosestName(name: string, known: Iterable<string>): string | undefined {
  let best: { one: string; distance: number } | undefined
  for (const one of known) {
    const distance = leven(normalizeName(one), normalizeName(name))
    const slip = distance <= Math.ceil(one.length / 3)
    if (slip && (best === undefined || distance < best.distance)) best = { one, distance }
  }
  return best?.one
}
