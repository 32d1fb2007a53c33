/** What real daemons hold, compared. */
import { ControlClient } from '../../src/control/client/client.ts'
import type { Status } from '../../src/api/daemon.ts'
import { TestDaemon } from './test-daemon.ts'
import { until } from './waits.ts'

const KEYS_SHOWN = 20

/** Waits until all have the same data. A failure shows the digests and the differences. */
export async function converged(
  daemons: readonly TestDaemon[],
  options: { waitMs?: number } = {},
): Promise<Status[]> {
  let statuses: Status[] = []
  return until(
    `${daemons.map(({ name }) => name).join(', ')} to agree`,
    async () => {
      statuses = await Promise.all(daemons.map((one) => one.client.status()))
      const [first, ...others] = statuses.map(digestText)
      return others.every((text) => text === first) ? statuses : undefined
    },
    {
      ...options,
      onFailure: async () => {
        const digests = statuses.map((status) => `${status.name}: ${digestText(status)}`)
        return [...digests, ...(await differences(daemons))].join('\n')
      },
    },
  )
}

export function digestText({ digest, context }: Status): string {
  const { context: hash, dots, fingerprint, items } = digest
  return `context ${hash} (${dots} dots, ${context.gaps} gaps), fingerprint ${fingerprint} (${items} items)`
}

/** Keys whose siblings are not the same everywhere, with the siblings that each has. */
export async function differences(daemons: readonly TestDaemon[]): Promise<string[]> {
  const maps = await Promise.all(daemons.map((one) => contents(one.client)))
  const keys = new Set(maps.flatMap((map) => [...map.keys()]))
  const lines: string[] = []
  for (const key of keys) {
    const states = maps.map((map) => [...(map.get(key) ?? new Map<string, string>()).keys()])
    const texts = states.map((dots) => dots.sort().join(' ') || 'nothing')
    if (new Set(texts).size === 1) continue
    lines.push(`${key}: ${daemons.map(({ name }, i) => `${name} ${texts[i]}`).join(' | ')}`)
  }
  const more = lines.length > KEYS_SHOWN ? [`and ${lines.length - KEYS_SHOWN} more keys`] : []
  return [`${lines.length} keys differ:`, ...lines.slice(0, KEYS_SHOWN), ...more]
}

/** Every key of a daemon: its siblings' values by their dots. Keys and values that are no text are shown as base64. */
export async function contents(client: ControlClient): Promise<Map<string, Map<string, string>>> {
  const map = new Map<string, Map<string, string>>()
  for await (const line of await client.export({ allowIncomplete: true })) {
    const entry = JSON.parse(line) as {
      key?: string
      keyBase64?: string
      siblings: {
        value?: string
        valueBase64?: string
        dot: { actor: string; counter: number }
      }[]
    }
    const siblings = entry.siblings.map(
      ({ dot, value, valueBase64 }) =>
        [`${dot.actor}:${dot.counter}`, value ?? valueBase64 ?? ''] as const,
    )
    map.set(entry.key ?? entry.keyBase64 ?? '', new Map(siblings))
  }
  return map
}
