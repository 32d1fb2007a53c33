/** Concurrent commands on both sides of a partition, with the outcomes that the manual gives. */
import { eventually } from '../timeouts.ts'
import type { Client } from './client.ts'
import { textsOf } from './commands.ts'
import type { History } from './history.ts'

/** `k` stands for the key. `expected` has the strings of the reply to `read`, sorted. */
type Race = [before: string, here: string, there: string, read: string, expected: string]

const RACES: Record<string, Race> = {
  siblings: ['SET k old', 'SET k a', 'SET k b', 'HEARSAY.SIBLINGS k', 'a b'],
  'write-delete': ['SET k old', 'DEL k', 'SET k b', 'HEARSAY.SIBLINGS k', 'b'],
  'renew-delete': ['SET k old EX 86400', 'EXPIRE k 99999', 'DEL k', 'GET k', ''],
  'persist-delete': ['SET k old EX 86400', 'DEL k', 'PERSIST k', 'GET k', ''],
  increments: ['INCRBY k 10', 'INCRBY k 5', 'DECRBY k 2', 'GET k', '13'],
  'increment-delete': ['INCRBY k 10', 'INCR k', 'DEL k', 'GET k', '1'],
  'increment-reset': ['INCRBY k 10', 'SET k 100', 'INCR k', 'GET k', '101'],
  floats: ['INCRBYFLOAT k 1', 'INCRBYFLOAT k 0.1', 'INCRBYFLOAT k 0.2', 'GET k', '1.3'],
  'field-siblings': ['HSET k f old', 'HSET k f a', 'HSET k f b', 'HEARSAY.SIBLINGS k f', 'a b'],
  'field-delete': ['HSET k f old', 'HSET k g a', 'DEL k', 'HKEYS k', 'g'],
  'field-increments': ['HINCRBY k f 1', 'HINCRBY k f 2', 'HINCRBY k f 4', 'HGET k f', '7'],
  'add-remove': ['SADD k x y', 'SREM k x y', 'SADD k x', 'SMEMBERS k', 'x'],
  'score-increments': ['ZADD k 1 x', 'ZINCRBY k 2 x', 'ZINCRBY k 4 x', 'ZSCORE k x', '7'],
  'greatest-score': ['ZADD k 1 x', 'ZADD k GT 9 x', 'ZADD k GT 5 x', 'ZSCORE k x', '9'],
  pushes: ['RPUSH k x', 'RPUSH k a', 'RPUSH k b', 'LRANGE k 0 -1', 'a b x'],
  pops: ['RPUSH k x y', 'LPOP k', 'LPOP k', 'LRANGE k 0 -1', 'y'],
}

const commandOf = (line: string, key: string): string[] =>
  line.split(' ').map((word) => (word === 'k' ? key : word))

/** Gives both replicas the same keys. Call the result while neither can reach the other. */
export async function prepareRaces(
  history: History,
  here: Client,
  there: Client,
): Promise<() => Promise<void>> {
  const prefix = `race/${history.of('race').length}/`
  const races = Object.entries(RACES).map(([name, race]) => ({ key: prefix + name, race }))
  const column = (at: 0 | 1 | 2): string[][] =>
    races.map(({ key, race }) => commandOf(race[at], key))
  await here.multi(column(0))
  await eventually(`${there.replica.daemon} to have ${prefix}`, async () => {
    const { order, replies } = await there.multi([['EXISTS', ...races.map(({ key }) => key)]])
    return order === 'kept' && Number(replies[0]!.text) === races.length
  })
  return async () => {
    await here.redis(column(1))
    await there.redis(column(2))
    for (const { key, race } of races)
      history.add('race', { map: here.replica.map, key, expected: race[4] })
  }
}

export async function readRace(client: Client, key: string): Promise<string> {
  const [, , , read] = RACES[key.split('/').at(-1)!]!
  const [reply] = await client.redis([commandOf(read, key)])
  return textsOf(reply!).sort().join(' ')
}
