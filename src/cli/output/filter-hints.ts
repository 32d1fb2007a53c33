/** Why a filter may not select what its user meant. A hint changes neither the result nor the exit code. */
import type { ListingSummary } from '../../control/client/client.ts'

/** `--where` takes `==` and spaces around its operator as parts of the field or the value. */
export function typoHints(where: readonly string[] = []): string[] {
  return where.flatMap((condition) => {
    const [, field = '', operator = '', value = ''] =
      /^([^=<>]+)(=|[<>]=?)(.*)$/s.exec(condition) ?? []
    const meant = field.trim() + operator + value.replace(/^=+/, '').trim()
    if (meant === condition || field === '') return []
    const [shownField, shownValue, shownMeant] = [field, value, meant].map((text) =>
      JSON.stringify(text),
    )
    return `hint: --where compares the field ${shownField} with ${shownValue}; did you mean ${shownMeant}?`
  })
}

/** Undefined unless the filter read keys, and none of them had the type that it is for. */
export function filterTypeHint(summary: ListingSummary, isJson: boolean): string | undefined {
  if (summary.candidates !== 0 || summary.scanned === 0) return undefined
  return isJson
    ? 'hint: --where-json met no hash, and no JSON object or array'
    : 'hint: --where met no hash; for values that are JSON use --where-json'
}
