import type { Member } from './membership.ts'

/** Apart from the schemas, which the command line and the web UI do not load. */
export function isMissing({ state }: Member): boolean {
  return state === 'away' || state === 'refused' || state === 'unreached'
}
