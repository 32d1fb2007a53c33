/** What the network of a member tells the part of the daemon that keeps track of leaves. */
import type { Neighbour, PeerId } from './transport.ts'

/** A connected leaf. */
export interface LeafLink {
  readonly neighbour: Neighbour
  /** Its process; `startedAt` is by this member's wall clock. Absent at first. */
  readonly run: { id: string; startedAt: number } | undefined
  /** Whether it answers a ping now. */
  ping(): Promise<boolean>
  /** Tells it that it is a duplicate, and ends the link (L11 younger-leaf-stops). */
  evictAsDuplicate(): Promise<void>
}

export interface ReportSession {
  receive(bytes: Uint8Array): void
  /** The link has ended. */
  close(): void
}

export interface LeafObserver {
  onLeafConnected(link: LeafLink): ReportSession
  /** A second process with the identity of this leaf was turned away. */
  onDuplicateLeaf(leaf: PeerId, address: string): void
  /** `send` returns false if the link has no room now. */
  onMemberConnected(member: PeerId, send: (bytes: Uint8Array) => boolean): ReportSession
}
