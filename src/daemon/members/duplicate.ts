/**
 * A daemon that was stopped as a duplicate stays stopped. If a supervisor could start it again, it
 * would take the place of the other process at its next restart, and then lock that one out.
 */
import path from 'node:path'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import type { PeerId } from '../../net/transport.ts'
import type { DataDirectory } from '../../store/data-dir.ts'
import { readMarker, removeMarker, writeMarker } from '../../store/markers.ts'

export function markAsDuplicate(directory: string, self: PeerId, log: Log): Promise<void> {
  const message = `this daemon stays stopped. Keep ${directory}: it may be the original, or have unsent writes. See "hearsay help troubleshooting"`
  return writeMarker(directory, 'duplicate', self).then(
    () => log.error({ code: 'DUPLICATE_IDENTITY' }, message),
    (err: unknown) => log.warn({ err }, 'the duplicate was not noted on the disk'),
  )
}

export async function wasStoppedAsDuplicate(data: DataDirectory): Promise<boolean> {
  const self = peerIdFromPrivateKey(data.identity).toString()
  return (await readMarker(data.path, 'duplicate')) === self
}

/** A new peer id ends it. Throws STOPPED_AS_DUPLICATE. */
export async function assertNotDuplicate(data: DataDirectory, hasRoster: boolean): Promise<void> {
  if (!(await wasStoppedAsDuplicate(data))) return removeMarker(data.path, 'duplicate')
  const cure = hasRoster
    ? 'start it with --join and a ticket for another name'
    : `delete ${path.join(data.path, 'identity.key')}`
  throw new HearsayError(
    'STOPPED_AS_DUPLICATE',
    `this daemon was stopped, because another process has its peer id. Keep ${data.path}: it may have unsent writes. If it is the original, stop the copy, and delete ${path.join(data.path, 'duplicate')}. If it is the copy, ${cure}: it then gets a new peer id, and keeps its data`,
  )
}
