/** The changes of the member list that matter to garbage collection. */
import type { MemberList } from '../../members/member-list.ts'

/**
 * `leaving`: reachable, but has announced its departure. `away`: unreachable. `gone`: has left or
 * was dropped, so garbage collection no longer waits for it.
 */
type MemberPresence = 'reachable' | 'leaving' | 'away' | 'gone'

interface MemberState {
  presence: MemberPresence
  shortId: string
  firstSeen: number
}

export interface MemberChanges {
  /** The members that have left the fleet, or were dropped from it. */
  removed: MemberState[]
  /**
   * Whether a member was dropped without announcing its departure. Such a member may return with
   * unreplicated writes.
   */
  hasForgottenMember: boolean
  reconnectedPeers: string[]
}

export class MemberWatcher {
  readonly #list: MemberList
  #revision: number
  #states: ReadonlyMap<string, MemberState>

  constructor(list: MemberList) {
    this.#list = list
    this.#revision = list.revision
    this.#states = presenceOfMembers(list)
  }

  /** The changes since the last call. Undefined if the list is the same. */
  takeChanges(): MemberChanges | undefined {
    if (this.#list.revision === this.#revision) return undefined
    const before = this.#states
    const after = (this.#states = presenceOfMembers(this.#list))
    this.#revision = this.#list.revision
    const changes: MemberChanges = {
      removed: [],
      hasForgottenMember: false,
      reconnectedPeers: [],
    }
    for (const peer of new Set([...before.keys(), ...after.keys()])) {
      const [was, is = 'gone'] = [before.get(peer)?.presence, after.get(peer)?.presence]
      if (is === 'reachable' && was !== is) changes.reconnectedPeers.push(peer)
      if (is !== 'gone' || was === is) continue
      changes.removed.push(after.get(peer) ?? before.get(peer)!)
      changes.hasForgottenMember ||= was === 'reachable' || was === 'away'
    }
    return changes
  }
}

function presenceOfMembers(list: MemberList): Map<string, MemberState> {
  const states = new Map<string, MemberState>()
  const expected = new Set(list.expected())
  for (const entry of list.entries()) {
    const { record, isReachable, shortId, firstSeen } = entry
    const ofExpected = !isReachable ? 'away' : record.isGone ? 'leaving' : 'reachable'
    const presence = expected.has(entry) ? ofExpected : 'gone'
    if (entry !== list.self) states.set(record.peer, { presence, shortId, firstSeen })
  }
  return states
}
