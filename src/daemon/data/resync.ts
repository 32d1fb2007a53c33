/** The resync of a reader (L8), as clients see it. */
import type { Resynced } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import type { CoreDriver } from '../engine/core-driver.ts'

/** How long a resync waits for its member, and for the pull. */
const RESYNC_MS = 20_000

const REFUSALS = {
  'no-member': ['TIMEOUT', 'no member has answered'],
  'member-incomplete': ['NOT_READY', 'its member is not complete, and may lack what it would drop'],
  'not-saved': ['STORE_FAILED', 'what it would drop could not be saved: check the disk'],
  busy: ['BUSY', 'another resync is running'],
} as const

/** Throws TIMEOUT, NOT_READY, STORE_FAILED, BUSY. Nothing was dropped then. */
export async function resync(driver: Pick<CoreDriver, 'ask'>): Promise<Resynced> {
  const { outcome, ...result } = (await driver.ask({ type: 'resync', withinMs: RESYNC_MS })).result
  if (outcome === 'resynced' || outcome === 'not-needed')
    return { ...result, changed: outcome === 'resynced' }
  const [code, reason] = REFUSALS[outcome]
  throw new HearsayError(code, `the reader has dropped nothing, because ${reason}`)
}
