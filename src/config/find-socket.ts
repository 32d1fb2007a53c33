/**
 * Which socket to use if none is named: that of this user's daemon, otherwise that of the machine's daemon. The daemon
 * chooses its socket by the same rules (`config.ts`).
 */
import { existsSync } from 'node:fs'
import path from 'node:path'

import { defaultDataDir, defaultSocket, systemSocket } from './config.ts'
import type { HostEnvironment } from './config.ts'
import { readPathVariable } from './environment.ts'
import { HearsayError } from '../errors.ts'

export interface FoundSocket {
  path: string
  /** Paths that were tried first, where no socket exists. */
  others: string[]
}

/** @param dataDir the data directory of the daemon. A named socket wins over it, and it wins over the environment. */
export function findSocket(at: HostEnvironment, named?: string, dataDir?: string): FoundSocket {
  if (named === '' || dataDir === '') {
    const flag = named === '' ? '--socket' : '--data'
    throw new HearsayError('BAD_ARGUMENT', `${flag}: the path is empty; is a variable not set?`)
  }
  if (named !== undefined) return { path: path.resolve(named), others: [] }
  if (dataDir !== undefined) return { path: defaultSocket(at, path.resolve(dataDir)), others: [] }
  const configured = readPathVariable(at.env, 'HEARSAY_SOCKET')
  if (configured !== undefined) return { path: path.resolve(configured), others: [] }
  const data = readPathVariable(at.env, 'HEARSAY_DATA')
  if (data !== undefined) return { path: defaultSocket(at, path.resolve(data)), others: [] }
  const own = defaultSocket(at, defaultDataDir(at))
  const system = systemSocket(at)
  if (own === system) return { path: own, others: [] }
  return existsSync(system) && !existsSync(own)
    ? { path: system, others: [own] }
    : { path: own, others: [system] }
}
