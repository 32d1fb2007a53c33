/**
 * Makes a replica take dead dots as releases up to 0.6.0 do: with the chunk that reports them, and not after all items of the pull (R3).
 * The product has no such mode, so two of its methods are wrapped. They behave as before for every other replica.
 */
import { DeadDots } from '../../src/core/anti-entropy/pull/dead-dots.ts'
import { RepairChannel } from '../../src/core/anti-entropy/repair-channel.ts'
import type { Change } from '../../src/core/map/change.ts'
import type { Replica } from '../../src/core/map/replica.ts'

const older = new WeakMap<Replica, (change: Change) => void>()
/** Of the pull whose chunk the running commit has applied. */
const reporting: DeadDots[] = []

/* eslint-disable @typescript-eslint/unbound-method -- Each is called with its object. */
const { addRanges } = DeadDots.prototype
const { commit } = RepairChannel.prototype

DeadDots.prototype.addRanges = function (...args) {
  addRanges.apply(this, args)
  reporting[0] = this
}

RepairChannel.prototype.commit = function (bytes, run, onDurable) {
  const onTaken = older.get(this.host.replica)
  if (onTaken === undefined) return commit.call(this, bytes, run, onDurable)
  const runAndTake: typeof run = (change) => {
    reporting.length = 0
    run(change)
    const [dead] = reporting
    if (dead?.takeIfAllItemsArrived(change, new Map(dead.reported)) === true) onTaken(change)
  }
  commit.call(this, bytes, runAndTake, onDurable)
}

export function takeDeadDotsEarly(replica: Replica, onTaken: (change: Change) => void): void {
  older.set(replica, onTaken)
}
