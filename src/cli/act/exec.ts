/** `hearsay watch --exec`: runs a command with the keys of a prefix as JSON, and again when they differ. */
import { createHash } from 'node:crypto'

import type { ControlClient } from '../../control/client/client.ts'
import { bytesField } from '../../control/format/json.ts'
import { say } from '../output/output.ts'
import { exitLike, runStep } from './child.ts'
import { react } from './react.ts'
import type { Timing } from './react.ts'
import type { Item } from './view.ts'

export function execOnChange(
  client: ControlClient,
  prefix: Uint8Array,
  command: readonly string[],
  timing: Timing,
): Promise<never> {
  /** Digest of the input of the latest run. */
  let latest: string | undefined
  return react(client, timing, {
    read: (view) => view.list(prefix),
    async act(items) {
      const hash = createHash('sha256')
      for (const piece of stateJson(items)) hash.update(piece)
      const digest = hash.digest('hex')
      if (digest === latest) return 'done'
      const outcome = await runStep(command, stateJson(items))
      if (outcome.problem !== undefined) say(outcome.problem)
      if (!outcome.started && latest === undefined) exitLike(outcome)
      // A program that is being replaced, or a full process table, must not cost a change.
      if (!outcome.started) return 'retry'
      latest = digest
      return 'done'
    },
  })
}

/** One array, in pieces. It has no timestamps or TTLs, so a renewal leaves it the same. */
function* stateJson(items: readonly Item[]): Generator<string> {
  yield '['
  for (const [index, item] of items.entries()) {
    yield `${index === 0 ? '' : ','}{${bytesField('key', item.key)},${contentJson(item)}}`
  }
  yield ']\n'
}

function contentJson({ kind, value, fields, members }: Item): string {
  if (fields !== undefined) {
    const all = fields.map(
      (one) => `{${bytesField('field', one.field)},${bytesField('value', one.value)}}`,
    )
    return `"kind":"hash","fields":[${all.join(',')}]`
  }
  if (members !== undefined) {
    const all = members.map((member) => `{${bytesField('member', member)}}`)
    return `"kind":"set","members":[${all.join(',')}]`
  }
  return `${kind === 'register' ? '' : `"kind":"${kind}",`}${bytesField('value', value)}`
}
