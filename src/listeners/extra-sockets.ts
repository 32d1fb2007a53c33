/** The setting `extraSockets`, with its defaults. */
import type { DaemonConfig } from '../config/config.ts'
import type { SocketFile } from './socket-file.ts'

const MODE = 0o660

export function configuredExtraUnixSockets(
  { extraSockets = [] }: Pick<DaemonConfig, 'extraSockets'>,
  wantedProtocol: 'http' | 'redis',
): (SocketFile & { isReadOnly: boolean; map?: string })[] {
  return extraSockets
    .filter(({ protocol = 'http' }) => protocol === wantedProtocol)
    .map(({ path, mode = MODE, group, access, map }) => ({
      socketPath: path,
      mode,
      isExtra: true,
      ...(group === undefined ? {} : { group }),
      ...(map === undefined ? {} : { map }),
      // A program in JavaScript may give any word.
      isReadOnly: access !== 'full',
    }))
}
