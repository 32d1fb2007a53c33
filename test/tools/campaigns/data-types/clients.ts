/** What clients write to counters, hashes and sets, and whether a daemon shows what they were told. */
import assert from 'node:assert/strict'
import type { Operation } from '../../../../src/api/daemon.ts'
import { bytes } from '../../../harness/daemons.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'
import type { Seeded } from '../../../harness/seeded.ts'
import type { Account } from './account.ts'

const OPERATIONS_MAX = 6

const COUNTERS = ['visits', 'likes', 'stock']
/** Always counted together. */
const TWINS = ['left', 'right'] as const
const HASHES = ['anna', 'bert']
const HASH_COUNTERS = ['logins', 'errors']
const FIELDS = ['name', 'city', 'size']
const SETS = ['online', 'team']
const MEMBERS = ['ann', 'ben', 'cleo', 'dan', 'eve']

const COUNTED = [...COUNTERS, ...TWINS, ...within(HASHES, HASH_COUNTERS)]
const PLAIN = [...within(HASHES, FIELDS), ...within(SETS, MEMBERS)]

function within(keys: readonly string[], names: readonly string[]): string[] {
  return keys.flatMap((key) => names.map((name) => `${key}/${name}`))
}

/** `number`: one that no other write puts. */
export function someOperations(random: Seeded, number: () => number): Operation[] {
  const by = BigInt(random.int(1, 9))
  const twins = TWINS.map((key): Operation => ({ op: 'incr', key: bytes(key), by }))
  const more = Array.from({ length: random.int(0, OPERATIONS_MAX) }, () =>
    oneOperation(random, bytes(String(number()))),
  )
  return [...twins, ...more]
}

function oneOperation(random: Seeded, value: Uint8Array): Operation {
  const by = BigInt(random.int(-2, 5))
  const x = random.float()
  if (x < 0.4) {
    const key = bytes(random.pick(COUNTERS))
    if (random.chance(0.95)) return { op: 'incr', key, by }
    return random.chance(0.5) ? { op: 'delete', key } : { op: 'put', key, value }
  }
  const key = bytes(random.pick(x < 0.7 ? HASHES : SETS))
  if (x < 0.7) {
    const isCounter = x < 0.55
    const field = bytes(random.pick(isCounter ? HASH_COUNTERS : FIELDS))
    if (isCounter && random.chance(0.95)) return { op: 'hincr', key, field, by }
    return random.chance(isCounter ? 0.5 : 0.3)
      ? { op: 'hdel', key, field }
      : { op: 'hset', key, field, value }
  }
  if (x > 0.99) return { op: 'delete', key }
  const member = bytes(random.pick(MEMBERS))
  return { op: random.chance(0.5) ? 'sadd' : 'srem', key, member }
}

/** Compares every value of a daemon that knows all. Returns how many counters nobody can know, because a reset was not answered. */
export async function checkValues(daemon: TestDaemon, account: Account): Promise<number> {
  const shown = await valuesOf(daemon)
  const wrong = TWINS.flatMap((key) => account.answersThatForget(key))
  let unsure = 0
  for (const place of COUNTED) {
    const values = account.counter(place)
    const has = shown.get(place)?.[0]
    if (values === undefined) unsure++
    else if (!values.has(has)) wrong.push(`${place} is ${has}, and not ${[...values].join(' or ')}`)
  }
  for (const place of PLAIN) {
    const { must, may } = account.values(place)
    const has = shown.get(place) ?? []
    const lost = [...must].filter((value) => !has.includes(value))
    const odd = has.filter((value) => !may.has(value))
    wrong.push(
      ...lost.map((value) => `${place} has lost "${value}"`),
      ...odd.map((value) => `${place} has "${value}", which was replaced or removed`),
    )
  }
  assert.deepEqual(wrong, [], `${daemon.name} has other values than clients were told`)
  const [left, right] = TWINS.map((key) => shown.get(key)?.[0])
  assert.equal(left, right, 'a batch was done in part')
  return unsure
}

/** At each place all concurrent values, the one that is shown first. A member has the value ''. */
async function valuesOf({ client }: TestDaemon): Promise<Map<string, string[]>> {
  const values = new Map<string, string[]>()
  for (const key of [...COUNTERS, ...TWINS]) {
    const found = await client.get(bytes(key))
    if (found.found) values.set(key, [text(found.value)])
  }
  for (const key of [...HASHES, ...SETS]) {
    if (!(await client.kinds.about(bytes(key))).found) continue
    if (SETS.includes(key)) {
      for await (const member of await client.kinds.members(bytes(key))) {
        values.set(`${key}/${text(member)}`, [''])
      }
      continue
    }
    for await (const { name, siblings } of await client.kinds.fieldsWithAll(bytes(key))) {
      const all = siblings.map(({ value }) => text(value))
      values.set(`${key}/${text(name)}`, all)
    }
  }
  return values
}

function text(value: Uint8Array): string {
  return Buffer.from(value).toString()
}
