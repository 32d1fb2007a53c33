/** A connection to the server that libpq would choose, protected as libpq would protect it. */
import { lookup } from 'node:dns/promises'
import { connect as connectSocket } from 'node:net'
import { Client, DatabaseError } from 'pg'

import { timeoutSignal } from '../../net/deadlines.ts'
import {
  catchParserErrors,
  hideFromSaslprep,
  isChangedBySaslprep,
  SCRAM_ITERATIONS_MAX,
} from './login.ts'
import { readPassword } from './password-file.ts'
import { formatServer } from './settings.ts'
import type { Server, Settings } from './settings.ts'
import { MalformedFile, readTlsOptions } from './tls.ts'

/** Whether each attempt uses TLS. The other modes have one attempt, with TLS. */
const ATTEMPTS: Partial<Record<string, boolean[]>> = {
  disable: [false],
  allow: [false, true],
  prefer: [true, false],
}
const NO_TLS = 'The server does not support SSL connections'
const CANNOT_CONNECT_NOW = '57P03'
const INVALID_PASSWORD = '28P01'
const CANCEL_REQUEST_CODE = 80_877_102
const CANCEL_TIMEOUT_MS = 2000
/** By `target_session_attrs`. */
const CONDITIONS: Partial<Record<string, string>> = {
  'read-write': `current_setting('transaction_read_only') = 'off'`,
  'read-only': `current_setting('transaction_read_only') = 'on'`,
  primary: 'not pg_is_in_recovery()',
  standby: 'pg_is_in_recovery()',
}

/** The next server of the list is tried. Any other failure, such as a wrong password, ends the search. */
class Unavailable extends Error {}

/**
 * The settings whose password is tried without SASLprep first. Only the server knows which form it has stored, so a
 * password that has two is tried in both.
 */
const unprepared = new WeakSet<Settings>()

export class Connection {
  readonly client: Client
  readonly #server: Server
  #key: { processID: number; secretKey: number } | undefined
  #isClosed = false
  #usesScram = false
  #hasTwoPasswords = false

  private constructor(settings: Settings, server: Server, hasTls: boolean) {
    this.#server = server
    // Where a value is empty, `pg` would read the environment itself.
    const config = {
      host: server.address,
      port: server.port,
      user: settings.user,
      database: settings.dbname,
      password: () => this.#choosePassword(settings),
      scramMaxIterations: SCRAM_ITERATIONS_MAX,
      options: settings.options || (process.env['PGOPTIONS'] && ' '),
      application_name: settings.application_name,
      fallback_application_name: settings.fallback_application_name || 'hearsay',
      ssl: hasTls && readTlsOptions(settings, server),
      sslnegotiation: hasTls && settings.sslnegotiation === 'direct' ? 'direct' : 'postgres',
      enableChannelBinding: hasTls && settings.channel_binding !== 'disable',
    } as const
    this.client = new Client(config)
    this.client.on('error', () => this.close())
    const { connection } = this.client
    for (const event of ['connect', 'sslconnect'])
      connection.once(event, () => catchParserErrors(connection.stream))
    connection.once('authenticationSASL', () => (this.#usesScram = true))
    connection.once('backendKeyData', (key: { processID: number; secretKey: number }) => {
      this.#key = key
    })
  }

  /** Throws the causes of all servers. `timeoutMs` is shared among them, so that a silent one hides no other. */
  static async open(
    settings: Settings,
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<Connection> {
    const { target_session_attrs: wanted = 'any', load_balance_hosts: order } = settings
    const servers = order === 'random' ? shuffle(settings.servers) : settings.servers
    const causes = new Set<string>()
    const note = (server: Server, { message }: Error): void =>
      void causes.add(servers.length > 1 ? `${formatServer(server)}: ${message}` : message)
    const failure = (): Error => new Error([...causes].join('; '))
    for (const kind of wanted === 'prefer-standby' ? ['standby', 'any'] : [wanted]) {
      for (const server of servers) {
        const addresses = await resolve(server).catch((error: Error) => note(server, error) ?? [])
        for (const address of addresses) {
          signal.throwIfAborted()
          const shareMs = timeoutMs / servers.length / addresses.length
          const limit = timeoutSignal(settings.connectTimeoutMs ?? shareMs, signal)
          try {
            return await Connection.#negotiate(settings, { ...server, address }, kind, limit.signal)
          } catch (error) {
            note(server, limit.signal.aborted ? new Error('no answer in time') : (error as Error))
            if (!(error instanceof Unavailable) && !limit.signal.aborted) throw failure()
          } finally {
            limit.clear()
          }
        }
      }
    }
    throw failure()
  }

  static async #negotiate(
    settings: Settings,
    server: Server,
    kind: string,
    signal: AbortSignal,
  ): Promise<Connection> {
    const attempts = isSocket(server) ? [false] : (ATTEMPTS[settings.sslmode] ?? [true])
    const causes = new Set<string>()
    for (let at = 0, isRetry = false; at < attempts.length;) {
      const hasTls = attempts[at]!
      let connection: Connection
      try {
        connection = new Connection(settings, server, hasTls)
      } catch (error) {
        if (!(error instanceof MalformedFile)) throw error
        causes.add(error.message)
        at++
        continue
      }
      const close = (): void => connection.close()
      let isSecured = false
      connection.client.connection.once('sslconnect', () =>
        connection.client.connection.stream.once('secureConnect', () => (isSecured = true)),
      )
      signal.addEventListener('abort', close)
      try {
        await connection.#logIn(settings.channel_binding === 'require')
        await connection.#requireKind(kind)
        return connection
      } catch (caught) {
        close()
        const error = caught as NodeJS.ErrnoException
        if (error instanceof Unavailable || signal.aborted) throw error
        if (error.syscall === 'connect' || error.code === CANNOT_CONNECT_NOW)
          throw new Unavailable(error.message)
        isRetry = !isRetry && error.code === INVALID_PASSWORD && connection.#hasTwoPasswords
        if (isRetry) {
          if (!unprepared.delete(settings)) unprepared.add(settings)
          continue
        }
        at++
        if (error.message !== NO_TLS || attempts.length === 1) causes.add(error.message)
        // Only a refusal by the server or a failed handshake leads to the other attempt.
        if (!(error instanceof DatabaseError) && (!hasTls || isSecured)) break
      } finally {
        signal.removeEventListener('abort', close)
      }
    }
    throw new Error([...causes].join('; '))
  }

  /** True also after the server has closed it. */
  get isClosed(): boolean {
    return this.#isClosed
  }

  close(): void {
    this.#isClosed = true
    // `end` would wait for a server that does not answer.
    this.client.connection.stream.destroy()
  }

  /** Also ends the statement: a commit that waits for a standby has no timeout, and does not notice a closed connection. */
  cancelAndClose(): void {
    this.close()
    if (this.#key === undefined) return
    const { address, port } = this.#server
    const words = [16, CANCEL_REQUEST_CODE, this.#key.processID, this.#key.secretKey]
    const request = Buffer.alloc(16)
    for (const [i, word] of words.entries()) request.writeInt32BE(word, 4 * i)
    const socket = isSocket(this.#server)
      ? connectSocket(`${address}/.s.PGSQL.${port}`)
      : connectSocket(port, address)
    socket.on('error', () => undefined).setTimeout(CANCEL_TIMEOUT_MS, () => socket.destroy())
    socket.resume().write(request)
  }

  #choosePassword(settings: Settings): string {
    const password = settings.password || readPassword(settings, this.#server)
    if (password.includes('\uFFFD'))
      throw new Error('the password is not UTF-8, which hearsay needs')
    this.#hasTwoPasswords = this.#usesScram && isChangedBySaslprep(password)
    return this.#hasTwoPasswords && unprepared.has(settings) ? hideFromSaslprep(password) : password
  }

  async #logIn(needsChannelBinding: boolean): Promise<void> {
    if (!needsChannelBinding) return void (await this.client.connect())
    const { connection } = this.client
    const unbound = new Error('channel_binding=require, but the server does not offer it')
    const refuse = (): void => void connection.stream.destroy(unbound)
    let isBound = false
    // These listeners precede those of `pg`, so the password is never sent.
    connection.on('authenticationCleartextPassword', refuse).on('authenticationMD5Password', refuse)
    connection.on('authenticationSASL', ({ mechanisms }: { mechanisms: string[] }) => {
      if (!this.client.ssl || !mechanisms.includes('SCRAM-SHA-256-PLUS')) refuse()
    })
    connection.on('authenticationSASLFinal', () => (isBound = true))
    await this.client.connect()
    if (!isBound) throw unbound
  }

  async #requireKind(kind: string): Promise<void> {
    const condition = CONDITIONS[kind]
    if (condition === undefined) return
    const { rowCount } = await this.client.query(`select where ${condition}`)
    if (rowCount === 0) throw new Unavailable(`the server is not ${kind} (target_session_attrs)`)
  }
}

function isSocket({ address }: Server): boolean {
  return address.startsWith('/')
}

async function resolve(server: Server): Promise<string[]> {
  if (isSocket(server)) return [server.address]
  return (await lookup(server.address, { all: true })).map(({ address }) => address)
}

function shuffle(servers: Server[]): Server[] {
  const ranked = servers.map((server) => ({ server, rank: Math.random() }))
  return ranked.sort((a, b) => a.rank - b.rank).map(({ server }) => server)
}
