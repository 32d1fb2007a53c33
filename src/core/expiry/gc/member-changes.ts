/** The changes of the member list that matter to garbage collection. */
import type { MemberList } from '../../members/member-list.ts'

/**
 * `leaving`: reachable, but has announced its departure. `away`: unreachable. `gone`: has left or
 * was dropped, so garbage collection no longer waits for it.
 */
type MemberPresence = 'reachable' | 'leaving' | 'away' | 'gone'

export interface MemberChanges {
  /** Whether a member has left the fleet, or was dropped from it. */
  hasRemovedMember: boolean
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
  #states: ReadonlyMap<string, MemberPresence>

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
      hasRemovedMember: false,
      hasForgottenMember: false,
      reconnectedPeers: [],
    }
    for (const peer of new Set([...before.keys(), ...after.keys()])) {
      const [was, is = 'gone'] = [before.get(peer), after.get(peer)]
      if (is === 'reachable' && was !== is) changes.reconnectedPeers.push(peer)
      if (is !== 'gone' || was === is) continue
      changes.hasRemovedMember = true
      changes.hasForgottenMember ||= was === 'reachable' || was === 'away'
    }
    return changes
  }
}

function presenceOfMembers(list: MemberList): Map<string, MemberPresence> {
  const states = new Map<string, MemberPresence>()
  for (const entry of list.entries()) if (entry !== list.self) states.set(entry.record.peer, 'gone')
  for (const { record, isReachable } of list.expected()) {
    states.set(record.peer, !isReachable ? 'away' : record.isGone ? 'leaving' : 'reachable')
  }
  return states
}
