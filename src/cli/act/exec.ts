/** `hearsay watch --exec`: runs a command with the keys of a prefix as JSON, and again when they differ. */
import { createHash } from 'node:crypto'
import { fstatSync } from 'node:fs'

import { formatElementJson } from '../../control/format/collection-json.ts'
import { COLLECTIONS, isCollection } from '../../api/data-types.ts'
import type { ControlClient } from '../../control/client/client.ts'
import { formatBytesField } from '../../control/format/json.ts'
import { printToStderr } from '../../terminal/output.ts'
import { exitWithChildStatus, runChildAndExitIfSignalled } from '../../terminal/child.ts'
import { runOnChanges } from './react.ts'
import type { Timing } from './react.ts'
import type { Item } from './tracked-map-view.ts'

export function execOnChange(
  client: ControlClient,
  prefix: Uint8Array,
  command: readonly string[],
  timing: Timing,
): Promise<never> {
  /** Digest of the input of the latest run. */
  let latest: string | undefined
  return runOnChanges(client, timing, {
    read: (view) => view.list(prefix),
    async act(items) {
      const hash = createHash('sha256')
      for (const piece of formatItemsJson(items)) hash.update(piece)
      const digest = hash.digest('hex')
      if (digest === latest) return 'done'
      const outcome = await runChildAndExitIfSignalled(command, {
        input: formatItemsJson(items),
        limitMs: timing.commandTimeoutMs,
      })
      // The command shares the output of this process, whose reader has gone: `watch --exec -- cat | head -1`.
      if (outcome.signal === 'SIGPIPE' && isOutputPiped()) exitWithChildStatus(outcome)
      if (outcome.problem !== undefined) printToStderr(outcome.problem)
      if (!outcome.started && latest === undefined) exitWithChildStatus(outcome)
      // A program that is being replaced, or a full process table, must not cost a change.
      if (!outcome.started) return 'retry'
      latest = digest
      return 'done'
    },
  })
}

function isOutputPiped(): boolean {
  return fstatSync(process.stdout.fd).isFIFO()
}

/** One array, in pieces. It has no timestamps or TTLs, so a renewal leaves it the same. */
function* formatItemsJson(items: readonly Item[]): Generator<string> {
  yield '['
  for (const [index, item] of items.entries()) {
    yield `${index === 0 ? '' : ','}{${formatBytesField('key', item.key)},${formatItemContent(item)}}`
  }
  yield ']\n'
}

function formatItemContent({ kind, value, parts = [] }: Item): string {
  if (isCollection(kind)) {
    const type = COLLECTIONS[kind]
    return `"kind":"${kind}","${type.parts}":[${parts.map((part) => formatElementJson(type, part)).join(',')}]`
  }
  return `${kind === 'register' ? '' : `"kind":"${kind}",`}${formatBytesField('value', value)}`
}
