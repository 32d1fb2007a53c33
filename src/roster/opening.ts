/** What a daemon does about its roster before it loads the map: it reads the roster, or gets one with a ticket (F7). */
import { readFile } from 'node:fs/promises'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import type { DaemonConfig } from '../config/config.ts'
import { hex, readKeyFile } from '../config/key-file.ts'
import { HearsayError } from '../errors.ts'
import type { Log } from '../log.ts'
import { hasRosterFormat, writeRosterFormat } from '../store/data-dir.ts'
import type { DataDirectory } from '../store/data-dir.ts'
import { codeOf } from '../store/durable-files.ts'
import { RosterFiles } from './files.ts'
import type { RosterState } from './files.ts'
import { askToJoin } from './join-protocol.ts'
import { parseTicket } from './ticket.ts'
import type { Ticket } from './ticket.ts'

const IGNORED =
  'the ticket is ignored, because this daemon has joined that fleet before. If it was removed, it can return only with an empty data directory'

export interface OpenedRoster {
  files: RosterFiles
  state: RosterState | undefined
  /** With the name and the key file that the roster gives. */
  config: DaemonConfig
  /** Present if the daemon has joined just now. */
  inviter?: Pick<Ticket, 'peer' | 'addresses'>
}

export interface OpeningHost {
  data: DataDirectory
  /** Throws unless the store can be part of this cluster. */
  assertStoreFits: (clusterId: Uint8Array) => Promise<void>
  log: Log
}

/** Throws BAD_ROSTER, BAD_TICKET, TICKET_REFUSED, CONNECT_FAILED, STORE_OF_OTHER_CLUSTER. */
export async function openRoster(given: DaemonConfig, host: OpeningHost): Promise<OpenedRoster> {
  const { data, log } = host
  const self = peerIdFromPrivateKey(data.identity).toString()
  const files = new RosterFiles(data.path)
  const hasTicket = (given.join ?? given.joinFile) !== undefined
  // A ticket replaces a roster that is damaged or missing.
  const stored = await files.read().catch((error: unknown) => {
    if (!hasTicket) throw error
  })
  const isListed = stored !== undefined && stored.roster.standingOf(self) !== 'unlisted'
  const ticket = await ticketOf(given, isListed)
  const isSpent =
    isListed &&
    (ticket?.admin === stored.roster.label || stored.joinedWith.includes(ticket?.id ?? ''))
  const joins = ticket !== undefined && !isSpent
  const state = joins ? await join(ticket, given, files, stored ?? undefined, host) : stored
  if (state === undefined) {
    if (await hasRosterFormat(data)) throw files.unusable('is missing')
    return { files, state: undefined, config: given }
  }
  if (ticket !== undefined && !state.joinedWith.includes(ticket.id)) {
    // After a change of the admin key, this ticket must not lead back to the old one.
    state.joinedWith.push(ticket.id)
    await files.write(state)
    log.warn({ admin: state.roster.label }, IGNORED)
  }
  await writeRosterFormat(data)
  const name = state.roster.nameOf(self) ?? given.name
  if (joins) log.info({ as: name, members: state.roster.members().length }, 'joined the fleet')
  const config = { ...given, name, networkKey: given.networkKey ?? files.networkKey }
  if (state.adopts)
    Object.assign(config, { adopt: true, first: given.bootstrapExpect === undefined })
  return { files, state, config, ...(joins ? { inviter: ticket } : {}) }
}

/** A member needs no ticket, so its file may have been deleted. */
async function ticketOf(config: DaemonConfig, isListed: boolean): Promise<Ticket | undefined> {
  const { join: text, joinFile } = config
  if (text !== undefined && joinFile !== undefined) {
    throw new HearsayError('BAD_CONFIG', 'join and joinFile exclude each other: give one ticket')
  }
  if (joinFile === undefined) return text === undefined ? undefined : parseTicket(text)
  let content: string
  try {
    content = await readFile(joinFile, 'utf8')
  } catch (error) {
    if (isListed && codeOf(error) === 'ENOENT') return undefined
    const what = /hearsay\d+-[\w-]{40}/.test(joinFile)
      ? 'this is the ticket itself, not the path of a file: use --join'
      : `${joinFile} cannot be read (${codeOf(error)})`
    throw new HearsayError('BAD_TICKET', `joinFile: ${what}`)
  }
  // The file may have the whole line that `fleet invite` prints.
  return parseTicket(content.replace(/^\s*hearsayd --join /, ''))
}

/** What can be refused here is refused before the ticket is used up. */
async function join(
  ticket: Ticket,
  { networkKey }: DaemonConfig,
  files: RosterFiles,
  before: RosterState | undefined,
  { data, assertStoreFits }: OpeningHost,
): Promise<RosterState> {
  if (networkKey !== undefined && hex(readKeyFile(networkKey).clusterId) !== ticket.cluster) {
    const message = `the ticket belongs to another fleet than the key file ${networkKey}`
    throw new HearsayError('TICKET_REFUSED', message)
  }
  await assertStoreFits(Buffer.from(ticket.cluster, 'hex'))
  const { keyFile, roster } = await askToJoin(ticket, data.identity)
  if (before?.roster.label === roster.label) {
    // It may know of a removal that the inviter does not.
    for (const { signed } of before.roster.recordsBeyond([])) await roster.mergeRecord(signed)
  }
  const joinedWith = [...(before?.joinedWith ?? []), ticket.id]
  const state = { roster, adopts: false, joinedWith, secrets: new Map<string, string>() }
  if (networkKey === undefined) await files.writeNetworkKey(keyFile)
  await files.write(state)
  return state
}
