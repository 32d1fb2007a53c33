/** Copies data directories to and from the fixtures, and compares what daemons hold with a recorded export. */
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { ControlClient } from '../../../src/control/client/client.ts'

/** LevelDB's logs name paths of the recording machine, and a daemon creates its reserve again. */
const NOT_KEPT = /^(LOG|LOG\.old|reserve)$/

export function keep(directory: string, target: string): void {
  const filter = (file: string): boolean => !NOT_KEPT.test(path.basename(file))
  cpSync(directory, target, { recursive: true, filter })
}

/** A key file that other users can read is refused, and a checkout cannot store another mode. */
export function privateCopy(file: string, directory: string): string {
  const copy = path.join(directory, path.basename(file))
  writeFileSync(copy, readFileSync(file), { mode: 0o600 })
  return copy
}

export async function exported(client: ControlClient): Promise<string> {
  let text = ''
  for await (const line of await client.export()) text += `${line.trimEnd()}\n`
  return text
}

/** What an import keeps: keys, values and expiry. Every value gets a new dot. */
export function values(text: string, newExpiry?: number): string[] {
  return text
    .trimEnd()
    .split('\n')
    .map((line) => {
      const { siblings, ...key } = JSON.parse(line) as {
        siblings: { value?: string; valueBase64?: string; expiresAt?: number }[]
      }
      const shown = siblings.map(({ value, valueBase64, expiresAt }) =>
        JSON.stringify({ value, valueBase64, expiresAt: newExpiry ?? expiresAt }),
      )
      return JSON.stringify({ ...key, siblings: shown.sort() })
    })
}
