/** The settings of users, for tests where the short intervals of the other tests are wrong. */
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { parse } from 'yaml'
import { PROJECT_ROOT } from './daemons.ts'
import type { Settings } from './daemons.ts'

/** The sections of a file in `config/` that control how daemons work together. */
export function profileSettings(
  name: 'default' | 'wan' | 'metered',
  root = PROJECT_ROOT,
): Settings {
  const text = readFileSync(path.join(root, `config/${name}.yaml`), 'utf8')
  const { repair, gossip, connections } = parse(text) as Record<string, Settings>
  return { repair: repair ?? {}, gossip: gossip ?? {}, connections: connections ?? {} }
}
