/**
 * Every load that makes a daemon's memory grow, at once: `node memory-load.mjs SOCKET REDIS-SOCKET`.
 * It runs in the guest, so it imports only Node. Prints how the requests ended, as JSON.
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { Agent, request } from 'node:http'
import type { ClientRequest, IncomingMessage } from 'node:http'
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'

const [socketPath, redisPath] = process.argv.slice(2) as [string, string]
const MB = 1_000_000
const WATCHERS = 200
const READERS = 20
const ROUNDS = 3
const PATIENCE_SECONDS = 20

/** For each kind of request, how often it was `ok`, and how often it had each error. */
export type Outcomes = Record<string, Record<string, number>>
const outcomes: Outcomes = {}
/** On a connection that is kept, a client can finish an upload that was refused, and read why. */
const agent = new Agent({ keepAlive: true })
const stalled: (ClientRequest | Socket)[] = []
let nextKey = 0

function open(method: string, path: string): ClientRequest {
  return request({ socketPath, method, path: `/v1/${path}`, agent })
}

async function responseTo(sent: ClientRequest): Promise<IncomingMessage> {
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  sent.on('error', () => undefined)
  return response.on('error', () => undefined)
}

/** Returns `ok`, or the code of the error. Without a length, the body is chunked. */
async function send(kind: string, path: string, body?: Buffer, hasLength = true): Promise<string> {
  const sent = open(body === undefined ? 'GET' : 'PUT', path)
  if (!hasLength) sent.write(body)
  const response = await responseTo(sent.end(hasLength ? body : undefined))
  const isOk = response.statusCode! < 300
  const code = isOk ? 'ok' : /"code":"(\w+)"/.exec(await text(response))![1]!
  if (isOk) await once(response.resume(), 'end')
  count(kind, code)
  return code
}

/** Asks again while the daemon says so. */
async function insist(...sent: Parameters<typeof send>): Promise<void> {
  for (let tries = 0; tries < PATIENCE_SECONDS && (await send(...sent)) === 'OVERLOADED'; tries++)
    await sleep(1_000)
}

function count(kind: string, outcome: string): void {
  const counts = (outcomes[kind] ??= {})
  counts[outcome] = (counts[outcome] ?? 0) + 1
}

/** Reads the headers and then nothing, as a suspended client does. */
async function stall(path: string): Promise<void> {
  const sent = open('GET', path).end()
  stalled.push(sent)
  count('stalled', (await responseTo(sent)).statusCode === 200 ? 'ok' : 'refused')
}

function stallRedis(commands: string): void {
  const socket = connect(redisPath).on('error', () => undefined)
  socket.pause().write(commands)
  stalled.push(socket)
}

async function repeat(times: number, act: (index: number) => unknown): Promise<void> {
  for (let index = 0; index < times; index++) await act(index)
}

/** Text of short tokens, which costs a parser most. */
function documentOf(bytes: number): Buffer {
  return Buffer.from(`{"id":1,"mean":0.30000000000000004,"pixels":"${'0 1 '.repeat(bytes / 4)}"}`)
}

function stallWatchers(): Promise<void> {
  return repeat(WATCHERS, () => stall('watch'))
}

async function readSlowly(): Promise<void> {
  await send('put', 'keys/config', randomBytes(3 * MB))
  await repeat(READERS, async () => {
    stallRedis('GET config\r\n'.repeat(10))
    await Promise.all(['keys/config', 'keys?values=true', 'export'].map(stall))
  })
}

/** Fills the map until it refuses, also after the daemon has had time to disconnect stalled clients. */
async function fill(): Promise<void> {
  for (let refusals = 0; refusals < PATIENCE_SECONDS;) {
    if ((await send('fill', `keys/fill/${nextKey++}`, randomBytes(MB / 2))) === 'ok') refusals = 0
    else await sleep(1_000, refusals++)
  }
}

await send('document', 'keys/scans/1', documentOf(14 * MB))
await send('put', 'keys/began', Buffer.from('1'))
await stallWatchers()
await repeat(READERS, () => stallRedis('PSUBSCRIBE *\r\n'))
const large = randomBytes(16 * MB)
await Promise.all([
  repeat(ROUNDS, readSlowly),
  repeat(ROUNDS, () => insist('filter', 'keys?prefix=scans/&where-json=id=1')),
  repeat(ROUNDS, () => insist('large', 'keys/large', large)),
  repeat(ROUNDS, () => insist('chunked', 'keys/chunked', large, false)),
  fill(),
])
// The full map gets the same load.
await stallWatchers()
await Promise.all([readSlowly(), insist('large', 'keys/large', large)])
await insist('filter', 'keys?prefix=scans/&where-json=id=1')
console.log(JSON.stringify(outcomes))
for (const client of stalled) client.destroy()
agent.destroy()
