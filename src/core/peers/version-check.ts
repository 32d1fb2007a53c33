/** Which peers this release talks to (E13 one-protocol). Rules: docs/internals/expiry.md#the-rules */
import { describeOutdated, isOutdated, UPGRADE_STEP } from '../../api/releases.ts'
import type { Hello } from '../wire/messages.ts'

export const DATA_FORMAT = 2

/** Both sides show the message, so it is correct from either point of view. */
export function checkVersion(
  own: { name: string },
  { name, release, versionMin, versionMax }: Hello,
): { code: 'UNKNOWN_VERSION'; message: string } | undefined {
  const [self, peer, code] = [displayName(own.name), displayName(name), 'UNKNOWN_VERSION'] as const
  if (isOutdated(release)) {
    const message = `${peer} ${describeOutdated(release)}, so ${self} refuses it. ${UPGRADE_STEP}`
    return { code, message }
  }
  if (versionMin <= DATA_FORMAT && DATA_FORMAT <= versionMax) return undefined
  const message =
    versionMax < DATA_FORMAT
      ? `${peer} offers only format ${versionMax}, so ${self} refuses it. Remove its setting upgrade.format, or upgrade it. It then joins with its data`
      : `${peer} needs format ${versionMin}, which ${self} lacks. Upgrade hearsay there`
  return { code, message }
}

export function displayName(name: string): string {
  return name === '' ? 'a daemon without a name' : name.slice(0, 256)
}
