/**
 * After a history the fleet meets again, and the operator does what `doctor` says. Then the promises must hold.
 * Rules: docs/internals/admin-key.md#the-promises
 */
import assert from 'node:assert/strict'
import { dismissedChangeViews } from '../../../../src/roster/admin/review.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { useCheapKeys } from './cheap-keys.ts'
import type { ModelDaemon } from './daemon.ts'
import { isListed } from './facts.ts'
import type { Fact } from './facts.ts'
import { History } from './history.ts'
import { LostHubSteps } from './lost-hub.ts'
import type { Script } from './script.ts'

/** The second recovery outranks one that a wrong clock has signed, which the first could not know. */
const RECOVERIES_MAX = 2
/** A machine that is let in may report more. */
const REVIEWS_MAX = 8

/** Throws with the log of the history, and with its scenario. */
export async function check(script: Script): Promise<void> {
  const history = new History(script, (one) => new LostHubSteps(one))
  const useRealKeys = useCheapKeys(new Seeded(script.scenario.keys, 'keys'))
  try {
    for (const step of script.steps())
      await (step === 'heal' ? healAndCheck(history) : history.perform(step))
  } catch (cause) {
    const scenario = JSON.stringify(script.scenario, undefined, 2)
    throw new Error([(cause as Error).message, ...history.log, scenario].join('\n'), { cause })
  } finally {
    useRealKeys()
  }
}

async function healAndCheck(history: History): Promise<void> {
  history.log.push('the fleet meets again')
  const wanted = (): ModelDaemon[] => history.daemons.filter(({ peer }) => history.isWanted(peer))
  const members = wanted().filter(({ isLeaf }) => !isLeaf)
  const hub = history.any('on', members) ?? (await history.restore())
  history.log.push(`the operator is on ${hub.name} ${hub.peer.slice(-4)}`)
  const obeysHub = (one: ModelDaemon): boolean =>
    one.roster.label === hub.roster.label &&
    isListed(hub.roster, one.peer) &&
    one.roster.membershipOf(hub.peer) === 'member'
  const isNamed = ({ peer }: ModelDaemon): boolean =>
    hub.lostChanges().some((one) => one.peer === peer)
  // A daemon that has never heard of the recovery key takes a rival only from a member (A5). A removal by the thief stays if the hub has it.
  const isBeyondReach = ({ roster, peer }: ModelDaemon): boolean =>
    (roster.recoveryKey === undefined &&
      !hub.roster.lineage.continues(roster.lineage) &&
      roster.membershipOf(hub.peer) !== 'member') ||
    (history.removed.byThief.has(peer) && hub.roster.membershipOf(peer) === 'removed')
  const stranded = (): ModelDaemon[] =>
    wanted().filter((one) => !obeysHub(one) && !isBeyondReach(one))
  const mustRecover = (): boolean =>
    !hub.hasKey ||
    hub.state.wasRemoved === true ||
    !isListed(hub.roster, hub.peer) ||
    hub.exchanger.laterKey !== undefined

  let recoveries = 0
  let hasRenewed = false
  let isKeyStolen = history.thieves.size > 0
  for (let reviews = 0; ;) {
    await meetAll(history, hub)
    history.giveKey(hub)
    const unnamed = stranded().filter((one) => !isNamed(one))
    if (isKeyStolen || mustRecover() || unnamed.length > 0) {
      const silent = unnamed.filter(({ peer }) => hub.roster.membershipOf(peer) === 'unlisted')
      if (!isKeyStolen && !mustRecover())
        assert.deepEqual(
          silent.map(({ name }) => name),
          [],
          'A13: locked out in silence',
        )
      assert.ok(++recoveries <= RECOVERIES_MAX, `A14: recoveries do not reach ${unnamed[0]?.name}`)
      await history.changeKey(hub, history.recoveryFile)
      isKeyStolen = false
      continue
    }
    const shown = hub.lostChanges()
    for (const fact of history.facts) {
      if (![...fact.knownBy].some((one) => wanted().includes(one) && obeysHub(one))) continue
      if (!fact.holdsIn(hub.roster))
        assert.ok(
          isShown(fact, shown),
          `${ruleOf(fact)}: the ${fact.kind} ${fact.subject} is lost in silence`,
        )
    }
    assertRemovalsAreListed(history, hub)
    if (shown.length === 0) {
      if (hasRenewed) break
      await history.renewLostTickets(hub)
      hasRenewed = true
      continue
    }
    assert.ok(++reviews <= REVIEWS_MAX, 'the alarm does not end')
    await history.review(hub)
    // The hub has refused to dismiss its own removal, and advises another member or a recovery.
    if (isNamed(hub)) {
      const other = wanted().find((one) => one !== hub && !one.isLeaf && obeysHub(one))
      if (other === undefined) await history.changeKey(hub, history.recoveryFile)
      else {
        await history.meet(hub, other)
        history.giveKey(other)
        await history.review(other)
      }
    }
  }
  for (const one of wanted().filter(obeysHub)) {
    assert.deepEqual(one.lostChanges(), [], `${one.name} keeps an alarm`)
    assert.equal(one.state.wasRemoved, undefined, `${one.name} takes itself for removed`)
  }
}

/** The hub has offered the removal of each daemon that knows of its own, and of each device beyond the count of its ticket. */
function assertRemovalsAreListed(history: History, hub: ModelDaemon): void {
  const { roster } = hub
  const offered = [...hub.lostChanges(), ...dismissedChangeViews(hub.state)]
  const isUnnamed = (peer: string): boolean =>
    isListed(roster, peer) && !offered.some((one) => one.peer === peer)
  for (const one of history.daemons) {
    const canReport = one.roster.label === roster.label && isListed(one.roster, hub.peer)
    if (one.state.wasRemoved === true && canReport && !history.thieves.has(one.peer))
      assert.ok(!isUnnamed(one.peer), `A12: only ${one.name} knows of its removal`)
  }
  for (const { id, name, request } of history.tickets) {
    const { invite, usedBy = [] } = roster.tickets.get(id) ?? {}
    if (invite !== undefined)
      assert.ok([...usedBy].filter(isUnnamed).length <= request.uses!, `F6: ${name} is overused`)
  }
}

const ruleOf = ({ kind }: Fact): string => (kind === 'map' || kind === 'grant' ? 'A13' : 'A12')

function isShown({ kind, subject }: Fact, shown: ReturnType<ModelDaemon['lostChanges']>): boolean {
  return shown.some(
    (one) =>
      (kind === 'revocation' && one.kind === 'lateJoin' && one.name.startsWith(subject)) ||
      (one.kind === kind &&
        (one.peer === subject || one.name === subject || one.text.includes(`"${subject} `))),
  )
}

/** Every daemon dials the hub, those of the thief too, until nothing changes. */
async function meetAll(history: History, hub: ModelDaemon): Promise<void> {
  const summary = (): string => history.daemons.map(({ version }) => version).join()
  for (let before = ''; before !== (before = summary());)
    for (const one of history.someDaemons('next', Infinity)) await history.meet(hub, one)
}
