/**
 * This folder has the patches that hearsay applies to objects of libp2p; docs/internals/dependencies.md lists them.
 *
 * Some use private members, which any release may rename. So package.json pins those packages. A program that embeds a daemon
 * can still override the version, and then the daemon must not start: it would lose messages or memory without an error.
 */
import { HearsayError } from '../../../errors.ts'

/** The `typeof` of each member, by its path: `opts.seenTTL`. */
export type Members = Record<string, 'function' | 'number' | 'object'>

/** Throws INCOMPATIBLE_DEPENDENCY. */
export function assertHasProperties(packageName: string, object: object, members: Members): void {
  const missing = Object.keys(members).filter((path) => {
    const value = path
      .split('.')
      .reduce<unknown>((at, name) => (at as Record<string, unknown> | undefined)?.[name], object)
    return value === null || typeof value !== members[path]
  })
  if (missing.length === 0) return
  throw new HearsayError(
    'INCOMPATIBLE_DEPENDENCY',
    `the installed ${packageName} lacks ${missing.join(', ')}, which hearsay needs: ` +
      `install the version that hearsay's package.json names, and remove any override of it`,
  )
}
