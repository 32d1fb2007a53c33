/** Prints one value: its exact bytes for programs, readable text on a terminal. */
import { isCollection } from '../../api/data-types.ts'
import type { SiblingView } from '../../api/daemon.ts'
import { formatValue, isPlainText } from '../../terminal/bytes.ts'
import type { Encoding } from '../../terminal/bytes.ts'
import { print, printLine, printToStderr } from '../../terminal/output.ts'
import { collectionSummary } from '../../text/data-types.ts'

export async function printValue(value: Uint8Array, form: Encoding): Promise<void> {
  if (form !== 'text') return printLine(formatValue(value, form))
  if (!process.stdout.isTTY) return print(value)
  if (value.length === 0) return printToStderr('the value is empty')
  if (isPlainText(value)) {
    await print(value)
    // So that the next prompt begins on a new line.
    if (value.at(-1) !== 10) await print('\n')
    return
  }
  printToStderr(
    'the value is not plain text, so it is shown escaped; a file or pipe gets its bytes',
  )
  await printLine(formatValue(value, form))
}

/** A value on one line. For a collection it is the type and the size. */
export function formatValueOrSummary(
  { kind, size = 0, value }: Pick<SiblingView, 'kind' | 'size' | 'value'>,
  form: Encoding,
): string {
  if (isCollection(kind)) return `(${collectionSummary(kind, size)})`
  if (kind === 'unknown') return '(this version does not know its type)'
  return formatValue(value, form)
}
