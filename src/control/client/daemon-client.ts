/** What a client asks of a daemon besides its keys: its state, its peers and members, repair, and the store. */
import type {
  Converged,
  ConvergedFleet,
  ConvergedLeaves,
  LeavesWaitOptions,
  Drained,
  HeldMap,
  Resynced,
  HeldRemovals,
  Identity,
  LastHour,
  PeerStatus,
  Readiness,
  RemovalDecision,
  RepairReceipt,
  SnapshotPart,
  Status,
  StoreCheck,
} from '../../api/daemon.ts'
import type {
  AllowView,
  HungUp,
  KnownPeer,
  Member,
  NetworkKeyView,
  PeerId,
} from '../../api/membership.ts'
import type { AllowChange } from '../../api/requests.ts'
import type {
  Granted,
  Initialised,
  Invited,
  KeyChanged,
  MapChanged,
  Removed,
  RosterCopy,
  RosterSummary,
  RosterView,
} from '../../api/roster.ts'
import type {
  GrantRequest,
  InviteRequest,
  KeyChangeRequest,
  MapRequest,
  RecoveryKeyRequest,
  RemoveRequest,
  ReviewRequest,
} from '../../api/requests.ts'
import { CONFIRM_MS } from '../../api/limits.ts'
import type { RequestSender } from './requests.ts'
import type { LeafFilter, LeafList } from '../../api/leaves.ts'
import { parseBytesField } from '../format/json.ts'
import type { JsonObject } from '../format/json.ts'
import { CLIENT_NETWORK_TIMEOUT_MS } from '../format/limits.ts'
import { formatQueryString } from '../format/percent.ts'

/** The longest `drainTimeout`. */
const DRAIN_MS_MAX = 3_600_000

export class DaemonClient {
  readonly #requests: RequestSender

  constructor(requests: RequestSender) {
    this.#requests = requests
  }

  async ready(): Promise<Readiness> {
    return this.#requests.json({ method: 'GET', path: '/v1/ready', accept: [503] })
  }

  async status(): Promise<Status> {
    return this.#get('/v1/status')
  }

  /** Replication statistics of the last hour. */
  async lastHour(): Promise<LastHour> {
    return this.#get('/v1/last-hour')
  }

  async id(): Promise<Identity> {
    return this.#get('/v1/id')
  }

  async peers(): Promise<PeerStatus[]> {
    return (await this.#get('/v1/peers')).peers as PeerStatus[]
  }

  /** Connects to a multiaddr and waits for the connection. Throws BAD_ADDRESS, CONNECT_FAILED. */
  async connect(address: string): Promise<PeerId> {
    return (await this.#post('/v1/peers', { address }, CLIENT_NETWORK_TIMEOUT_MS)).peer as PeerId
  }

  /** The address book. */
  async knownPeers(): Promise<KnownPeer[]> {
    return (await this.#get('/v1/peers/known')).peers as KnownPeer[]
  }

  /** Every known daemon. Missing ones come first. */
  async members(): Promise<Member[]> {
    return (await this.#get('/v1/members')).members as Member[]
  }

  /** Disconnects a peer and removes it from the address book. `fleet`: every member does. Throws UNKNOWN_PEER. */
  async forget(peer: PeerId, { fleet = false }: { fleet?: boolean } = {}): Promise<void> {
    const path = `/v1/peers/${encodeURIComponent(peer)}${fleet ? '?fleet=true' : ''}`
    await this.#requests.json({ method: 'DELETE', path })
  }

  /** Says that the other members of a restored backup will not return. */
  async forgetUnknown(): Promise<void> {
    await this.#requests.json({ method: 'DELETE', path: '/v1/members/unknown' })
  }

  /** The daemon drains, tells the fleet that it leaves, answers, and stops. */
  async leave(): Promise<Drained> {
    const timeoutMs = this.#requests.timeoutMs + DRAIN_MS_MAX
    return this.#requests.json({ method: 'POST', path: '/v1/leave', timeoutMs })
  }

  /** The members, with what needs attention in the roster if there is one. */
  async membersAndRoster(): Promise<{ members: Member[]; roster?: RosterSummary }> {
    return this.#get('/v1/members')
  }

  /** All leaves of the fleet, whichever member they are connected to. Throws NOT_A_MEMBER. */
  async leaves({ silentMs: silent, problems }: LeafFilter = {}): Promise<LeafList> {
    const path = `/v1/leaves${formatQueryString({ silent, problems })}`
    return this.#get(path)
  }

  /** Throws NO_ROSTER. */
  async roster(): Promise<RosterView> {
    return this.#get('/v1/roster')
  }

  /** Throws ROSTER_EXISTS. */
  async initRoster(options: { newKey?: boolean } = {}): Promise<Initialised> {
    return this.#post('/v1/roster', options)
  }

  /** For a backup. Undefined without a roster. */
  async rosterCopy(): Promise<RosterCopy | undefined> {
    const call = { method: 'GET' as const, path: '/v1/roster/copy', accept: [409] }
    const copy = await this.#requests.json<Partial<RosterCopy>>(call)
    return copy.roster === undefined ? undefined : (copy as RosterCopy)
  }

  /** Throws NO_ROSTER, NO_ADMIN_KEY, BAD_ARGUMENT. */
  async setRecoveryKey(request: RecoveryKeyRequest): Promise<RosterView> {
    return this.#post('/v1/roster/recovery-key', request)
  }

  /** Throws NO_ROSTER, NO_ADMIN_KEY, UNKNOWN_PEER, BAD_ARGUMENT, BUSY, ROSTER_FULL. */
  async changeAdminKey(request: KeyChangeRequest = {}): Promise<KeyChanged> {
    // A small machine takes long to sign thousands of records.
    const timeoutMs = this.#requests.timeoutMs + 120_000
    return this.#post('/v1/roster/admin-key', request, timeoutMs)
  }

  /** Accepts or dismisses lost changes. Throws NO_ROSTER, NO_ADMIN_KEY, BAD_ARGUMENT, ROSTER_FULL. */
  async reviewRoster(request: ReviewRequest): Promise<RosterView> {
    const timeoutMs = this.#requests.timeoutMs + CONFIRM_MS.usual
    return this.#post('/v1/roster/review', request, timeoutMs)
  }

  /** Throws NO_ROSTER, NO_ADMIN_KEY, BAD_ARGUMENT. */
  async invite(request: InviteRequest): Promise<Invited> {
    return this.#post('/v1/roster/tickets', request)
  }

  /** Throws NO_ROSTER, NO_ADMIN_KEY, UNKNOWN_PEER, BAD_ARGUMENT. */
  async removeMember(request: RemoveRequest): Promise<Removed> {
    const timeoutMs = this.#requests.timeoutMs + (request.timeoutMs ?? CONFIRM_MS.usual)
    return this.#post('/v1/roster/removals', request, timeoutMs)
  }

  /** Throws NO_ROSTER, NO_ADMIN_KEY, NO_SUCH_MAP, BAD_ARGUMENT. */
  async grant(request: GrantRequest): Promise<Granted> {
    return this.#post('/v1/roster/grants', request)
  }

  /** The maps that the daemon holds. */
  async maps(): Promise<HeldMap[]> {
    return (await this.#get('/v1/maps')).maps as HeldMap[]
  }

  /** The maps that the daemon should hold, also those that it has not opened. */
  async mapNames(): Promise<string[]> {
    type Maps = { maps: HeldMap[]; unopened?: string[] }
    const { maps, unopened = [] } = await this.#get<Maps>('/v1/maps')
    return [...maps.map(({ name }) => name), ...unopened]
  }

  /** For a map that exists, it can only raise the size. Throws NO_ROSTER, NO_ADMIN_KEY, BAD_ARGUMENT. */
  async createMap(request: MapRequest): Promise<MapChanged> {
    return this.#post('/v1/roster/maps', request)
  }

  /** Every daemon deletes the map. Throws NO_ROSTER, NO_ADMIN_KEY, NO_SUCH_MAP. */
  async dropMap(name: string): Promise<MapChanged> {
    return this.#post('/v1/roster/drops', { name })
  }

  /** Each reader of the map resyncs once. Throws NO_ROSTER, NO_ADMIN_KEY, NO_SUCH_MAP. */
  async resyncMap(name: string): Promise<MapChanged> {
    return this.#post('/v1/roster/resyncs', { name })
  }

  /** Resyncs this reader now. Throws BAD_REQUEST on any other daemon, and TIMEOUT or NOT_READY without a complete member. */
  async resync(): Promise<Resynced> {
    const timeoutMs = this.#requests.totalTimeoutMs({})
    return this.#requests.json({ method: 'POST', path: '/v1/resync', timeoutMs })
  }

  async allowList(): Promise<AllowView> {
    return this.#get('/v1/allow')
  }

  /** Throws BAD_ARGUMENT, ALLOW_LIST_NOT_IN_FORCE. */
  async changeAllowList(change: AllowChange): Promise<AllowView & HungUp> {
    if ('off' in change) return this.#requests.json({ method: 'DELETE', path: '/v1/allow' })
    return this.#post('/v1/allow', change)
  }

  async networkKey(): Promise<NetworkKeyView> {
    return this.#get('/v1/network-key')
  }

  /** The daemon reads its key file again. Throws BAD_KEY_FILE. */
  async reloadNetworkKey(): Promise<NetworkKeyView & HungUp> {
    return this.#requests.json({ method: 'POST', path: '/v1/network-key/reload' })
  }

  /** Runs one repair now, with one peer or with every connected peer. Throws UNKNOWN_PEER. */
  async repair(peer?: PeerId): Promise<RepairReceipt[]> {
    const answer = await this.#post('/v1/repair', { peer }, CLIENT_NETWORK_TIMEOUT_MS)
    return answer.receipts as RepairReceipt[]
  }

  /** Whether every connected peer has all that was written before this call. `timeoutMs`: how long to wait for the peers. */
  async converged({ timeoutMs }: { timeoutMs: number }): Promise<Converged> {
    const path = `/v1/converged${formatQueryString({ timeout: timeoutMs })}`
    return this.#get(path, this.#requests.timeoutMs + timeoutMs)
  }

  /** Whether every daemon that can be reached, directly or through others, has all that was written before this call. */
  async convergedFleet({ timeoutMs }: { timeoutMs: number }): Promise<ConvergedFleet> {
    const path = `/v1/converged/fleet${formatQueryString({ timeout: timeoutMs })}`
    return this.#get(path, this.#requests.timeoutMs + timeoutMs)
  }

  /** `converged`, and then whether each leaf that holds the map has it all. Each step may take `timeoutMs`. Throws NOT_A_MEMBER. */
  async convergedLeaves({ timeoutMs, connected }: LeavesWaitOptions): Promise<ConvergedLeaves> {
    const path = `/v1/converged/leaves${formatQueryString({ timeout: timeoutMs, connected })}`
    return this.#get(path, this.#requests.timeoutMs + 2 * timeoutMs)
  }

  /** The mass removals that are quarantined until an operator calls `decideRemovals`. */
  async removals(): Promise<HeldRemovals> {
    const answer = await this.#get('/v1/removals')
    const { held, keys } = answer as unknown as { held: number; keys: JsonObject[] }
    return {
      held,
      keys: keys.map((one) => {
        const { peer, since, siblings } = one as unknown as HeldRemovals['keys'][number]
        return { key: parseBytesField(one, 'key') ?? new Uint8Array(0), peer, since, siblings }
      }),
    }
  }

  /** Approves or refuses the removals that are held back. Returns the number of their keys. */
  async decideRemovals(decision: RemovalDecision): Promise<number> {
    return (await this.#post('/v1/removals', { decision })).keys as number
  }

  /** Reads the whole store and checks it. A damaged store is written again from memory. */
  async verify(): Promise<StoreCheck> {
    const timeoutMs = CLIENT_NETWORK_TIMEOUT_MS
    return this.#requests.json({ method: 'POST', path: '/v1/verify', timeoutMs })
  }

  /** A consistent copy of the store; the manifest comes last. If the store is damaged, it throws STORE_DAMAGED instead. */
  async snapshot(): Promise<AsyncIterable<SnapshotPart>> {
    const { parseSnapshotLine } = await import('../format/snapshot-json.ts')
    return this.#requests.stream({ method: 'GET', path: '/v1/snapshot' }, parseSnapshotLine)
  }

  /** Metrics in the text format of Prometheus. */
  async metrics(): Promise<string> {
    return (await this.#requests.fetchBody({ method: 'GET', path: '/v1/metrics' })).toString('utf8')
  }

  async openapi(): Promise<JsonObject> {
    return this.#get('/v1/openapi.json')
  }

  #get<T = JsonObject>(path: string, timeoutMs = this.#requests.timeoutMs): Promise<T> {
    return this.#requests.json({ method: 'GET', path, timeoutMs })
  }

  #post<T = JsonObject>(
    path: string,
    request: object,
    timeoutMs = this.#requests.timeoutMs,
  ): Promise<T> {
    return this.#requests.json({ method: 'POST', path, body: JSON.stringify(request), timeoutMs })
  }
}
