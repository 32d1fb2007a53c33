/** Every release with its commit, the oldest first. Each has a folder here, from `record.ts`. */
export const RELEASES = [
  { version: '0.1.0', commit: '04b3bf9' },
  { version: '0.2.0', commit: '803a814' },
  { version: '0.3.0', commit: '5f23849' },
  { version: '0.4.0', commit: '578bb72f' },
  { version: '0.5.0', commit: '0c35e695' },
  { version: '0.6.0', commit: '3fd2143b' },
  { version: '0.7.0', commit: '90ac8cb8' },
  { version: '0.8.0', commit: '2412e65b' },
  { version: '0.9.0', commit: '670a8625' },
]

export const VERSIONS = RELEASES.map(({ version }) => version)

/** A version that is being released is not listed yet, and is the latest. */
export function rankOf(version: string): number {
  return VERSIONS.includes(version) ? VERSIONS.indexOf(version) : VERSIONS.length
}

export function isAtLeast(version: string, least: string): boolean {
  return rankOf(version) >= rankOf(least)
}
