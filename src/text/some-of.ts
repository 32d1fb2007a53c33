interface ListFormat {
  shownMax?: number
  /** How many there are, if `names` has only the first. */
  total?: number | undefined
  separator?: string
}

/** The first names of a list that may be long, and how many more there are. */
export function formatTruncatedList(
  names: readonly string[],
  { shownMax = 10, total = names.length, separator = ', ' }: ListFormat = {},
): string {
  const shown = names.slice(0, shownMax)
  return shown.join(separator) + (total > shown.length ? ` and ${total - shown.length} more` : '')
}
