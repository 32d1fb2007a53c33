/**
 * Reads the keys of a running Redis or Valkey with SCAN and other read commands. So it needs no right to replicate, which hosted
 * servers do not give, and does not depend on the version of their snapshots. It is no snapshot itself: each key has the value
 * that it had when it was read.
 */
import { Redis } from 'ioredis'

import { VALUE_BYTES_MAX } from '../../api/limits.ts'
import { HearsayError } from '../../errors.ts'
import type { FileKey, FileKeys, SkipReport, ReadOptions } from '../file-key.ts'
import { ARRAY, Converter, FIELD_TTL, MODULE_VALUE } from './keys.ts'
import { STREAM, stringValue, TOO_LARGE } from './keys.ts'
import { listElementEntry } from './keys.ts'
import type { Entry, RedisKey, RedisValue } from './keys.ts'
import type { ServerAddress } from './server-address.ts'

/** The timeout for connecting, and for each answer. */
const TIMEOUT_MS = 20_000

/** About so many keys are read together, and are in memory together. */
const SCAN_KEYS = 100
const SCAN_ENTRIES = 1000

const SCANS = { hash: 'HSCAN', set: 'SSCAN', zset: 'ZSCAN' }

const OTHER_TYPES = new Map([
  ['stream', STREAM],
  ['array', ARRAY],
])

export async function readServer(
  address: ServerAddress,
  skipReport: SkipReport,
  options: ReadOptions,
): Promise<FileKeys> {
  const server = new Server(address)
  try {
    const sizes = await server.connect(options)
    for (const [database, size] of sizes) {
      if (address.database === undefined || address.database === database) continue
      skipReport.add('key', ' in other databases than the URL names', size)
      sizes.delete(database)
    }
    const converter = new Converter(skipReport, options)
    async function* generateKeysToImport(): AsyncGenerator<FileKey> {
      let position = 0
      for (const database of sizes.keys()) {
        for await (const key of server.keys(database)) yield* converter.convert(key, ++position)
      }
    }
    const positions = [...sizes.values()].reduce((sum, size) => sum + size, 0)
    return {
      form: 'a running Redis server',
      keys: { [Symbol.asyncIterator]: generateKeysToImport },
      isRepeatable: true,
      positions,
      close: () => server.close(),
    }
  } catch (error) {
    server.close()
    throw error
  }
}

class Server {
  readonly #client: Redis
  /** The client rejects commands with "Connection is closed", and reports the cause apart from that. */
  #cause: Error | undefined
  /** PEXPIRETIME came with Redis 7.0; TTLs of fields with Redis 7.4 and Valkey 9. */
  #hasExpireTime = false
  #hasFieldTtl = false
  #database = 0

  constructor(address: ServerAddress) {
    this.#client = new Redis({
      ...address,
      protocol: 2,
      lazyConnect: true,
      enableReadyCheck: false,
      disableClientInfo: true,
      // A server that comes back may have other data, and does not know the cursor.
      retryStrategy: () => null,
      connectTimeout: TIMEOUT_MS,
      socketTimeout: TIMEOUT_MS,
    })
    this.#client.on('error', (error: Error) => (this.#cause ??= error))
  }

  /** Returns the number of keys of each database that has any. */
  async connect({ onWarning }: ReadOptions): Promise<Map<number, number>> {
    await this.#client.connect().catch((error: unknown) => {
      throw this.#toRequestError(error)
    })
    const info = String(await this.#sendCommand('INFO'))
    if (/^loading:1/m.test(info))
      throw requestError('the server is still loading its data: try again')
    if (!/^# Keyspace/m.test(info))
      throw requestError(
        'INFO lists no keyspace: for a Sentinel, name its primary; for hearsay, use "export"',
      )
    if (/^cluster_enabled:1/m.test(info)) {
      onWarning?.('this is one node of a cluster, with a part of the keys: import each primary')
    }
    if (/^master_link_status:down/m.test(info)) {
      onWarning?.('this replica is not connected to its primary: its data may be stale')
    }
    this.#hasExpireTime = await this.#supportsCommand('PEXPIRETIME')
    this.#hasFieldTtl = await this.#supportsCommand('HPEXPIRETIME')
    const lines = info.matchAll(/^db(\d+):keys=(\d+)/gm)
    return new Map(Array.from(lines, ([, database, size]) => [Number(database), Number(size)]))
  }

  close(): void {
    if (this.#client.status !== 'end') this.#client.disconnect()
  }

  async *keys(database: number): AsyncGenerator<RedisKey> {
    // Proxies have only database 0, and refuse SELECT.
    if (database !== this.#database) await this.#sendCommand('SELECT', database)
    this.#database = database
    for await (const names of this.#scan(SCAN_KEYS, 'SCAN')) {
      for (const key of await Promise.all(names.map((name) => this.#readKey(database, name)))) {
        if (key !== undefined) yield key
      }
    }
  }

  /** Undefined if the key is gone. The expiry is read last: a key that expires in between must not become permanent. */
  async #readKey(database: number, name: Buffer): Promise<RedisKey | undefined> {
    const value = await this.#readValue(name)
    if (value === undefined) return undefined
    const time = Number(await this.#sendCommand(this.#hasExpireTime ? 'PEXPIRETIME' : 'PTTL', name))
    if (time === -2) return undefined
    const expiresAt = time === -1 ? undefined : time + (this.#hasExpireTime ? 0 : Date.now())
    return { database, name: name.toString('latin1'), expiresAt, value }
  }

  async #readValue(key: Buffer): Promise<RedisValue | undefined> {
    const type = String(await this.#sendCommand('TYPE', key))
    if (type === 'none') return undefined
    if (type === 'list') return this.#readList(key)
    if (type === 'hash' || type === 'set' || type === 'zset') return this.#readCollection(key, type)
    if (type !== 'string') return OTHER_TYPES.get(type) ?? MODULE_VALUE
    if (Number(await this.#sendCommand('STRLEN', key)) > VALUE_BYTES_MAX) return TOO_LARGE
    const bytes = (await this.#sendCommand('GET', key)) as Buffer | null
    return bytes === null ? undefined : stringValue(bytes)
  }

  /** Read as a whole, because its last field may have a TTL. */
  async #readCollection(key: Buffer, type: keyof typeof SCANS): Promise<RedisValue> {
    const entries: Entry[] = []
    for await (const words of this.#scan(SCAN_ENTRIES, SCANS[type], key)) {
      const names = type === 'set' ? words : words.filter((_, at) => at % 2 === 0)
      if (type === 'hash' && (await this.#hasAnyFieldTtl(key, names))) return FIELD_TTL
      for (const [at, name] of names.entries()) {
        entries.push(type === 'set' ? { name } : { name, value: words[2 * at + 1]! })
      }
    }
    return { type, entries }
  }

  /** Reads a list in one command: between two, a push would shift the indexes. */
  async #readList(key: Buffer): Promise<RedisValue> {
    const elements = (await this.#sendCommand('LRANGE', key, 0, -1)) as Buffer[]
    return { type: 'list', entries: elements.map(listElementEntry) }
  }

  async #hasAnyFieldTtl(key: Buffer, fields: readonly Buffer[]): Promise<boolean> {
    if (!this.#hasFieldTtl || fields.length === 0) return false
    const times = await this.#sendCommand('HPEXPIRETIME', key, 'FIELDS', fields.length, ...fields)
    return (times as number[]).some((time) => time !== -1)
  }

  async *#scan(count: number, command: string, ...key: Buffer[]): AsyncGenerator<Buffer[]> {
    let cursor = '0'
    do {
      const reply = await this.#sendCommand(command, ...key, cursor, 'COUNT', count)
      const [next, words] = reply as [Buffer, Buffer[]]
      cursor = String(next)
      yield words
    } while (cursor !== '0')
  }

  /** Whether the server has a command. It is sent without arguments, so the server only complains. */
  #supportsCommand(command: string): Promise<boolean> {
    return this.#client.call(command).then(
      () => true,
      (error: Error) => !/unknown command/i.test(error.message),
    )
  }

  async #sendCommand(command: string, ...args: (Buffer | string | number)[]): Promise<unknown> {
    try {
      return await this.#client.callBuffer(command, args)
    } catch (error) {
      throw this.#toRequestError(error)
    }
  }

  #toRequestError(error: unknown): HearsayError {
    const cause = this.#cause ?? (error as Error)
    const { code = '' } = cause as NodeJS.ErrnoException
    const reason = cause.message.trim().replace(/\.$/, '') || code
    const hint = HINTS.find(([pattern]) => pattern.test(`${code} ${reason}`))?.[1]
    return requestError(hint === undefined ? reason : `${reason} (${hint})`, cause)
  }
}

const HINTS: readonly [RegExp, string][] = [
  [/NOAUTH/, 'give the password with --password-file or REDISCLI_AUTH'],
  [/NOPERM/, 'the user needs ~* +@read +@connection +info +select'],
  [/SELF_SIGNED|UNABLE_TO_(?:VERIFY|GET_ISSUER)/, 'give the certificate of its CA with --tls-ca'],
  [/certificate required/, 'give a client certificate with --tls-cert and --tls-key'],
  [/Protocol error|Unknown RESP type/, 'this is no Redis server'],
  [/WRONGTYPE/, 'a key changed its type meanwhile: stop the writers and import again'],
  [/ECONNRESET|EPIPE|Connection is closed/, 'the server closed the connection'],
]

function requestError(message: string, cause?: unknown): HearsayError {
  return new HearsayError('BAD_REQUEST', message, { cause })
}
