/** Copies data directories to and from the fixtures, and compares what daemons hold with a recorded export. */
import {
  chmodSync,
  cpSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'
import type { ControlClient } from '../../../src/control/client/client.ts'

/** LevelDB's logs name paths of the recording machine, and a daemon creates its reserve again. */
const NOT_KEPT = /^(LOG|LOG\.old|reserve)$/

const pathsIn = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) =>
    path.join(directory, name),
  )

export function prune(directory: string): void {
  for (const file of pathsIn(directory)) if (NOT_KEPT.test(path.basename(file))) rmSync(file)
}

export function keep(directory: string, target: string): void {
  cpSync(directory, target, { recursive: true })
  prune(target)
}

/** Gives the copy the modes that a daemon gives its files, which a checkout cannot store. */
export function unpack(fixture: string, target: string): void {
  cpSync(fixture, target, { recursive: true })
  for (const file of [target, ...pathsIn(target)])
    chmodSync(file, statSync(file).isDirectory() ? 0o700 : 0o600)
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

/** A daemon shows a hash for writers that it does not know. */
export const withoutWriter = (text: string): string => text.replaceAll(/"writer":"\w+"/g, '')

/** What an import keeps: keys, values and expiry. Every value gets a new dot. */
export function values(text: string, newExpiry?: number): string[] {
  return text
    .split('\n')
    .filter((line) => line !== '')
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
