/** Programs that were written for the latest release still work, but for what the changelog says is gone. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import path from 'node:path'

import { PROJECT_ROOT, useFleet } from '../../harness/daemons.ts'
import { VERSIONS } from './releases.ts'
import { surfaceOf } from './surface.ts'
import type { Surface } from './surface.ts'

const LATEST = VERSIONS.at(-1)!

/** Removed on purpose, each with its options or fields. Empty this list when a release is recorded. */
const REMOVED = [
  'commands: allow add --linked',
  'commands: batch --base64',
  'commands: batch --hex',
  'commands: converged --wait',
  'commands: fleet remove',
  'commands: forget',
  'commands: ready --wait',
  'errorCodes: NEEDS_UPGRADE',
  'settings: expiry.evict',
  'settings: expiry.hold',
  'settings: upgrade.format',
  'http: Roster.leaves[].tooOld',
  'http: RosterMade.leaves[].tooOld',
  'http: RosterMember.tooOld',
  'http: RosterSummary.cannotReport',
]

const isPartOf = (name: string, whole: string): boolean =>
  name.startsWith(whole) && /^(?:$|[ ?.[])/.test(name.slice(whole.length))

describe(`the public interface of release ${LATEST}`, () => {
  const fleet = useFleet()

  it('lacks only what was removed on purpose', async () => {
    const file = path.join(PROJECT_ROOT, 'test/compat/released', LATEST, 'surface.json')
    const was = JSON.parse(readFileSync(file, 'utf8')) as Surface
    const is = await surfaceOf(PROJECT_ROOT, (await fleet().start()).client)
    const missing = Object.entries(was).flatMap(([part, names]: [string, string[]]) => {
      const today = new Set<string>(is[part as keyof Surface])
      // A field that could be absent may always be there now.
      const has = (name: string): boolean => today.has(name) || today.has(name.replace('? ', ' '))
      return names.filter((name) => !has(name)).map((name) => `${part}: ${name}`)
    })
    const gone = missing.map((name) => REMOVED.find((whole) => isPartOf(name, whole)) ?? name)
    assert.deepEqual(new Set(gone), new Set(REMOVED))
  })
})
