const SHOWN_MAX = 10

/** The first names of a list that may be long. */
export function formatTruncatedList(names: readonly string[]): string {
  const more = names.length - SHOWN_MAX
  return names.slice(0, SHOWN_MAX).join(', ') + (more > 0 ? ` and ${more} more` : '')
}
