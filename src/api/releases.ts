/** A release talks to the one before it, and to no older one. */

export const OLDEST_PEER_RELEASE = '0.9.0'

/** A daemon of an older release prints this too, when it is refused. */
export const UPGRADE_STEP = `Upgrade hearsay there, which keeps its data. Until then it can use only members that run ${OLDEST_PEER_RELEASE}`

/** An embedded engine may name no release. Only the data format judges it. */
export function isOutdated(release: string | undefined): release is string {
  const [, major, minor] = /^(\d+)\.(\d+)\./.exec(release ?? '') ?? []
  const [oldestMajor, oldestMinor] = OLDEST_PEER_RELEASE.split('.').map(Number)
  if (major === undefined) return false
  return (Number(major) - oldestMajor! || Number(minor) - oldestMinor!) < 0
}

export function isPreviousRelease(release: string | undefined): boolean {
  return release?.startsWith(OLDEST_PEER_RELEASE.replace(/\d+$/, '')) === true
}

export function describeOutdated(release?: string): string {
  const older = `older than ${OLDEST_PEER_RELEASE}`
  return release === undefined
    ? `runs a release ${older}`
    : `runs ${release.slice(0, 32)}, ${older}`
}
