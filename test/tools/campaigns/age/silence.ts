/**
 * A simulated month with a dead member. Each day has two busy minutes with ten expiring keys a second, in
 * which ten pods are replaced and a member restarts. The fleet sleeps through the rest of the day.
 */
import { RedisFleet } from '../../../harness/redis-fleet.ts'
import type { SimNode } from '../../../harness/sim-node.ts'

const DAY_MS = 86_400_000
const MEMBERS = 3
const PODS_A_DAY = 10
const POD_SECONDS = 12
const KEYS_A_SECOND = 10
const TTL_SECONDS = 60
/** What waits may be this many times the keys that were alive when the member died. */
const RATIO_MAX = 3
/** Younger garbage has not had its GC round yet. */
const COLLECTED_WITHIN_MS = 60_000

export function liveWithDeadMember(days: number, seed: number): boolean {
  const fleet = new RedisFleet({ seed, nodes: MEMBERS + days * PODS_A_DAY })
  const [a, b, dead, ...pods] = fleet.nodes as [SimNode, SimNode, SimNode, ...SimNode[]]
  for (const pod of pods) fleet.roster.lists.disposable.add(pod)
  fleet.form([a, b, dead])
  let written = 0
  let most = 0

  function write(node: SimNode): void {
    const key = `k${written++}`
    const ttl = String(TTL_SECONDS)
    const asCounter = [
      ['INCR', key],
      ['EXPIRE', key, ttl],
      ['INCR', key],
    ]
    const commands = written % 5 === 0 ? asCounter : [['SET', key, 'v', 'EX', ttl]]
    fleet.send(node, commands, () => undefined)
  }

  function work(seconds: number, writers: readonly SimNode[]): void {
    for (let second = 0; second < seconds; second++) {
      for (let at = 0; at < KEYS_A_SECOND; at++) write(writers[second % writers.length]!)
      fleet.pass(1_000)
    }
  }

  function countWaiting(node: SimNode): number {
    const before = fleet.now(node).wall - COLLECTED_WITHIN_MS
    const { incarnations } = node.live.replica
    const garbage = [...incarnations.iterateGarbage(before)]
    return garbage.filter((one) => incarnations.garbageSince(one) <= before).length
  }

  work(TTL_SECONDS, [a, b, dead])
  const alive = written
  fleet.crash(dead)
  dead.gone = true
  for (let day = 0; day < days; day++) {
    for (let turn = 0; turn < PODS_A_DAY; turn++) {
      const pod = pods.shift()!
      fleet.restart(pod)
      work(POD_SECONDS / 2, [a, b])
      work(POD_SECONDS / 2, [a, b, pod])
      // One pod a day is killed, and so cannot say that it leaves.
      if (turn > 0) fleet.roster.lists.of(pod).describe({ isGone: true })
      fleet.dispatch(pod, { type: 'tick' })
      fleet.pass(300)
      fleet.crash(pod)
      pod.gone = true
      if (turn !== PODS_A_DAY / 2) continue
      const member = day % 2 === 0 ? a : b
      fleet.crash(member)
      fleet.restart(member)
    }
    fleet.pass(TTL_SECONDS * 1_000 + COLLECTED_WITHIN_MS)
    most = Math.max(most, countWaiting(a), countWaiting(b))
    fleet.suspend(DAY_MS)
    fleet.pass(COLLECTED_WITHIN_MS)
  }
  console.log(
    `\nsilence: ${days} days, ${written} keys written, ${alive} alive at the death; at most ${most} waited, and ${countWaiting(a)} at the end`,
  )
  return most < RATIO_MAX * alive
}
