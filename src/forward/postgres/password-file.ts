/** `~/.pgpass` as libpq reads it: lines of `host:port:database:user:password`, of which the first match counts. */
import { readFileSync, statSync } from 'node:fs'

import { currentUserAndGroups, isPrivate } from '../../config/secret-file.ts'
import { DEFAULT_SOCKET_DIRECTORY } from './settings.ts'
import type { Server, Settings } from './settings.ts'

const FIELD = String.raw`((?:\\.|[^\\:])*)`
const LINE = new RegExp(String.raw`^${FIELD}:${FIELD}:${FIELD}:${FIELD}:((?:\\.?|[^\\:])*)`)

/** The file is read for each connection, so that a password can be rotated. Throws why there is none. */
export function readPassword({ passfile, dbname, user }: Settings, { host, port }: Server): string {
  const wanted = [host === DEFAULT_SOCKET_DIRECTORY ? 'localhost' : host, `${port}`, dbname, user]
  const lack = (reason: string): Error => new Error(`the server asks for a password, but ${reason}`)
  let text: string
  try {
    const stats = statSync(passfile)
    if (!stats.isFile()) throw new Error('it is no plain file')
    if (!isPrivate(stats, currentUserAndGroups()))
      throw new Error('others have access to it; use chmod 600')
    text = readFileSync(passfile, 'utf8')
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    throw lack(
      code === 'ENOENT'
        ? `neither PGPASSWORD nor ${passfile} exists`
        : `${passfile} is ignored: ${message}`,
    )
  }
  const matches = (fields: string[]): boolean =>
    wanted.every((one, i) => fields[i] === '*' || unescape(fields[i]!) === one)
  const password = text
    .split(/\r*\n|\r+$/)
    .filter((line) => !line.startsWith('#'))
    .map((line) => LINE.exec(line)?.slice(1))
    .find((fields) => fields !== undefined && matches(fields))?.[4]
  if (!password) throw lack(`${passfile} has none for ${wanted.join(':')}`)
  return unescape(password)
}

function unescape(field: string): string {
  return field.replaceAll(/\\(.)/g, '$1')
}
