/**
 * Who may have access to a file with a secret: its owner alone. If that is root, a group of this process may also read it.
 * That is how root gives a secret to a service, and how Kubernetes mounts a Secret with `fsGroup`.
 * The group may also be root's own. systemd's `LoadCredential=` grants such a file to the service with an ACL, and `stat`
 * shows the mask of an ACL as the rights of the group.
 */
import { statSync } from 'node:fs'
import type { Stats } from 'node:fs'

export type Permissions = Pick<Stats, 'uid' | 'gid' | 'mode'>

export interface UnixCredentials {
  uid: number | undefined
  groups: readonly number[]
}

const GROUP_AND_OTHERS = 0o077
const GROUP_READ = 0o040
const OWNER_WRITE = 0o200

export function currentUserAndGroups(): UnixCredentials {
  return { uid: process.geteuid?.(), groups: process.getgroups?.() ?? [] }
}

export function isPrivate({ uid, gid, mode }: Permissions, reader: UnixCredentials): boolean {
  const access = mode & GROUP_AND_OTHERS
  if (access === 0) return true
  // A reader that may write its own file needs no group for it, and can correct the mode.
  const isOwn = uid === reader.uid && (mode & OWNER_WRITE) !== 0
  const isTrustedGroup = gid === 0 || reader.groups.includes(gid)
  return access === GROUP_READ && uid === 0 && isTrustedGroup && !isOwn
}

/** What to do about a file that is not private. */
export function filePermissionAdvice(file: string, { uid }: Permissions): string {
  const chmod = `run "chmod 600 ${file}"`
  if (uid !== 0) return chmod
  return `${chmod}. A file of root may also have mode 0440 and a group of the daemon: for a Kubernetes Secret, set defaultMode: 0440 and fsGroup`
}

/** A text that changes when the file is written, replaced or removed, or gets another mode. */
export function fileStatFingerprint(file: string): string {
  try {
    const { ino, ctimeMs, size } = statSync(file)
    return `${ino} ${ctimeMs} ${size}`
  } catch {
    return ''
  }
}
