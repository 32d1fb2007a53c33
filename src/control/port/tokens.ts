/**
 * The bearer tokens that the TCP port accepts. Only their hashes are kept.
 *
 * Their files can be replaced while the daemon runs. A file that has become missing or wrong grants nothing: its owner may have
 * meant to revoke a token.
 */
import { createHash, timingSafeEqual } from 'node:crypto'
import { statSync } from 'node:fs'
import { DEFAULT_MAP } from '../../api/maps.ts'
import type { TokenFile } from '../../config/config.ts'
import {
  fileStatFingerprint,
  isPrivate,
  filePermissionAdvice,
  currentUserAndGroups,
} from '../../config/secret-file.ts'
import { readTokens, describeTokenFileError } from '../../config/token-file.ts'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'

/** What one token allows. */
export interface Grant {
  hash: Buffer
  access: TokenFile['access']
  map: string
}

interface Loaded extends TokenFile {
  version: string
  grants: Grant[]
  fault?: string
}

export class Tokens {
  readonly #log: Pick<Log, 'info' | 'warn'>
  readonly #onChange: () => void
  readonly #files: Loaded[]

  /** Throws BAD_CONFIG. */
  constructor(files: readonly TokenFile[], log: Pick<Log, 'info' | 'warn'>, onChange: () => void) {
    this.#log = log
    this.#onChange = onChange
    this.#files = files.map(loadTokenFile)
    const [fault] = this.fileErrors
    if (fault !== undefined) throw new HearsayError('BAD_CONFIG', fault)
  }

  get count(): number {
    return this.#files.reduce((sum, { grants }) => sum + grants.length, 0)
  }

  /** For each file that cannot be used, the reason. */
  get fileErrors(): string[] {
    return this.#files.flatMap(({ fault }) => fault ?? [])
  }

  /** Undefined for a wrong token. The files are checked before a token is refused, so a new one works at once. */
  grantOf(token: string, map?: string): Grant | undefined {
    const hash = hashToken(token)
    const grant = this.#find(hash, map)
    if (grant !== undefined) return grant
    this.reload()
    return this.#find(hash, map)
  }

  /** Whether the token of an earlier grant still allows as much. */
  isValid({ hash, access, map }: Grant): boolean {
    const now = this.#find(hash, map)
    return now?.map === map && (now.access === access || now.access === 'write')
  }

  /** Reads the files that have changed, and those that could not be read. */
  reload(): void {
    for (const [index, before] of this.#files.entries()) {
      if (before.fault === undefined && fileStatFingerprint(before.file) === before.version)
        continue
      const after = loadTokenFile(before)
      this.#files[index] = after
      if (after.fault === undefined) {
        this.#log.info({ file: after.file, tokens: after.grants.length }, 'HTTP tokens reloaded')
      } else if (after.fault === before.fault) continue
      else this.#log.warn({ code: 'BAD_CONFIG' }, `no token of this file works: ${after.fault}`)
      this.#onChange()
    }
  }

  /**
   * Compares with every token, each in constant time. A token that is in several files has the widest access to `map`. Without that,
   * it is for the map of its first file.
   */
  #find(hash: Buffer, map?: string): Grant | undefined {
    const all = this.#files.flatMap(({ grants }) =>
      grants.filter((grant) => timingSafeEqual(grant.hash, hash)),
    )
    const ofMap = all.filter((grant) => grant.map === (map ?? all[0]?.map))
    return ofMap.find(({ access }) => access === 'write') ?? ofMap[0] ?? all[0]
  }
}

function hashToken(token: string): Buffer {
  return createHash('sha256').update(token).digest()
}

function loadTokenFile({ file, access, map = DEFAULT_MAP }: TokenFile): Loaded {
  const version = fileStatFingerprint(file)
  try {
    const stat = statSync(file)
    if (!stat.isFile()) throw new Error('it is not a regular file')
    if (!isPrivate(stat, currentUserAndGroups()))
      throw new Error(`others can read it; ${filePermissionAdvice(file, stat)}`)
    const grants = readTokens(file).map((token) => ({ hash: hashToken(token), access, map }))
    return { file, access, map, version, grants }
  } catch (error) {
    const fault = `http.tokens: ${describeTokenFileError(file, error)}`
    return { file, access, map, version, grants: [], fault }
  }
}
