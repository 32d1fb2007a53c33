/** Draws a history: a fleet, the command sequences of a few applications, and faults between them. */
import { Seeded } from '../../support/seeded.ts'
import { DAY_MS } from '../workloads/commands.ts'
import type { History } from '../workloads/commands.ts'
import { SKEW_MS } from '../../support/redis-fleet.ts'
import { FIXED_PREFIX } from '../../support/redis-model.ts'

/** Requests of each application. `K` is its key, `T` a TTL, `F` a field or member; after `, ` comes a command of its own. */
type Applications = Record<string, readonly string[]>

const OF_FORMAT_1: Applications = {
  session: ['SET K * PX T', 'PEXPIRE K T', 'PEXPIRE K T', 'GETEX K PX T', 'DEL K'],
  lease: ['SET K * NX PX T', 'SET K * NX PX T', 'PEXPIRE K T', 'SET K * XX PX T', 'GETDEL K'],
  cache: ['SET K * PX T', 'SET K *', 'SET K * KEEPTTL', 'PERSIST K', 'PEXPIRE K T', 'PEXPIRE K 0'],
  limiter: [
    'INCRBY K *; PEXPIRE K T NX',
    'INCRBY K *, PEXPIRE K T',
    'SET K * NX PX T; INCRBY K *',
    'INCRBY K *',
    'DEL K',
  ],
  quota: [
    'INCRBY K *',
    'INCRBY K *',
    'SET K * PX T',
    'SET K * KEEPTTL',
    'PEXPIRE K T GT',
    'PEXPIRE K T LT',
    'PEXPIRE K T',
    'PERSIST K',
    'DEL K',
  ],
  profile: [
    'HSET K F *; PEXPIRE K T',
    'HSET K F *',
    'HINCRBY K F *',
    'HINCRBY K F *, PEXPIRE K T NX',
    'HDEL K F',
    'PEXPIRE K T',
    'PERSIST K',
    'DEL K',
  ],
  presence: ['SADD K F; PEXPIRE K T', 'SADD K F', 'SREM K F', 'PEXPIRE K T', 'PERSIST K', 'DEL K'],
}

/** These make a key large enough for an index of ranks. */
const MANY_SCORES = Array.from('defghijkl', (member) => `ZADD K * ${member}`).join('; ')
const MANY_ELEMENTS = '# # # # # # # # #'

const OF_FORMAT_2: Applications = {
  leaderboard: [
    MANY_SCORES,
    'ZINCRBY K *.1 F',
    'ZINCRBY K *.25 F',
    'ZINCRBY K * F; PEXPIRE K T NX',
    'ZADD K *.7 F',
    'ZREM K F',
    'ZREMRANGEBYRANK K 0 -11',
    'ZPOPMAX K',
    'PEXPIRE K T',
    'PERSIST K',
    'DEL K',
  ],
  record: [
    'ZADD K GT * a',
    'ZADD K GT *.3 F',
    'ZADD K LT * b',
    'ZADD K LT *.3 F',
    'ZADD K * F',
    'ZREM K F',
  ],
  window: [
    `${MANY_SCORES}; PEXPIRE K T`,
    'ZREMRANGEBYSCORE K 0 5000; ZADD K * F; PEXPIRE K T',
    'ZADD K GT * F',
    'ZINCRBY K * F',
    'ZPOPMIN K',
    'PEXPIRE K T',
  ],
  feed: [
    `LPUSH K ${MANY_ELEMENTS}`,
    'LPUSH K #; LTRIM K 0 11',
    'LPUSH K # # #, LTRIM K 0 3',
    'LPUSH K # #; PEXPIRE K T',
    'RPOP K',
    'PEXPIRE K T',
    'PERSIST K',
    'DEL K',
  ],
  log: [
    `RPUSH K ${MANY_ELEMENTS}`,
    'RPUSH K # #',
    'RPUSH K # #; LTRIM K -12 -1',
    'LPUSH K # #',
    'LPOP K',
    'RPOP K; RPUSH K #',
    'LREM K 0 e5',
    'PEXPIRE K T',
  ],
  balance: [
    'INCRBYFLOAT K *.5',
    'INCRBYFLOAT K *.5',
    'INCRBYFLOAT K *.1; PEXPIRE K T NX',
    'INCRBY K *',
    'INCRBY K *',
    'SET K *.5 PX T',
    'SET K *.9 KEEPTTL',
    'PEXPIRE K T',
    'DEL K',
  ],
  totals: [
    'HINCRBYFLOAT K F *.5',
    'HINCRBYFLOAT K F *.01, PEXPIRE K T',
    'HINCRBY K F *',
    'HSET K F *.5',
    'HDEL K F',
    'PERSIST K',
    'DEL K',
  ],
  // Programs that disagree about the type of a key.
  clash: [
    MANY_SCORES,
    'ZINCRBY K *.1 a',
    'ZREMRANGEBYRANK K 0 -1',
    `RPUSH K ${MANY_ELEMENTS}; PEXPIRE K T`,
    'LPUSH K #',
    'LTRIM K 1 0',
    'HINCRBYFLOAT K a *.5',
    'HDEL K a',
    'SADD K a',
    'SREM K a',
    'INCRBYFLOAT K *.5',
    'SET K * PX T',
    'PEXPIRE K T',
    'DEL K',
    'DEL K',
  ],
}

/** A sensor whose key has a fixed TTL, and programs that do not know that. A share of the histories has it beside the others. */
const SENSOR = [
  'SET K * PX T',
  'SET K * PX T',
  'SET K * PX T',
  'SET K * NX PX T',
  'SET K *',
  'SET K * KEEPTTL',
  'INCRBY K *',
  'PEXPIRE K T',
  'PEXPIRE K 0',
  'PERSIST K',
  'DEL K',
]
const SENSOR_SHARE = 0.2

/** By the first format that has their data types. */
const FAMILIES = { 1: OF_FORMAT_1, 2: OF_FORMAT_2 } as const
export type Family = keyof typeof FAMILIES

const FAULTS = [
  'partition',
  'gossip',
  'links',
  'latency',
  'extension',
  'crash',
  'clock',
  'absence',
  'departure',
] as const
/** The faults of fleets with small devices that are often offline. */
const EDGE_FAULTS = ['turns', 'turns', 'memory', 'forgetting'] as const
type Fault = (typeof FAULTS | typeof EDGE_FAULTS)[number]

/** Upper bounds of TTLs in seconds, and of the pauses between requests in milliseconds. */
const TEMPOS = [
  {
    ttls: [3, 20, 20, 60, 500_000],
    pauses: [0, 0, 20, 200, 200, 2_000, 2_000, 8_000, 8_000, 25_000],
  },
  // Requests race with each other.
  { ttls: [2, 5, 60], pauses: [0, 0, 0, 20, 50, 500, 2_000] },
  // Keys expire on one node while another extends them, and are collected.
  { ttls: [8, 8, 200], pauses: [50, 50, 500, 3_000, 6_000, 20_000] },
]
/** Counters are exact while no member is away for seven days, and clocks are wrong by a day. */
const SLEEPS_MAX = 2
const CLOCK_ERRORS = [SKEW_MS / 3, 4 * SKEW_MS, 3_600_000, DAY_MS]
const SHORT_HOLD_MS = 15_000

export function drawHistory(seed: number, family: Family): History {
  const random = new Seeded(seed, 'expiry history')
  const nodes = random.pick([1, 2, 2, 2, 3, 3, 3, 3, 3, 5])
  const isStar = nodes > 2 && random.chance(0.3)
  const isOld = random.chance(0.2)
  const hold = random.pick([SHORT_HOLD_MS, DAY_MS])
  const edge = new Seeded(seed, 'expiry edge')
  const more = nodes > 1 && edge.chance(0.4) ? edge.some([...EDGE_FAULTS], edge.int(1, 3)) : []
  const sensor = new Seeded(seed, 'expiry sensor')
  const drawing = new Drawing(random, FAMILIES[family], nodes, isStar, isOld)
  const steps = drawing.steps(more, sensor.chance(SENSOR_SHARE) ? sensor : undefined)
  return { seed, nodes, isStar, hold, isOld, steps }
}

class Drawing {
  readonly #random: Seeded
  readonly #nodes: number[]
  readonly #isStar: boolean
  readonly #isOld: boolean
  readonly #requests: Applications
  readonly #applications: string[]
  readonly #faults: Fault[]
  /** The steps before each request. */
  readonly #slots: string[][]
  readonly #tempo: (typeof TEMPOS)[number]
  #sleeps = 0

  constructor(
    random: Seeded,
    requests: Applications,
    nodes: number,
    isStar: boolean,
    isOld: boolean,
  ) {
    this.#random = random
    this.#nodes = Array.from({ length: nodes }, (_, index) => index)
    this.#isStar = isStar
    this.#isOld = isOld
    this.#tempo = random.pick(TEMPOS)
    this.#requests = requests
    this.#applications = random.some(Object.keys(requests), random.pick([1, 1, 2]))
    this.#faults = random.some([...FAULTS, 'partition', 'extension'], random.int(0, 4))
    this.#slots = Array.from({ length: random.int(8, 30) }, () => [])
  }

  /** `sensor` draws the requests for a key with a fixed TTL, if the history has one. */
  steps(more: readonly Fault[], sensor: Seeded | undefined): string[] {
    const random = this.#random
    const slots = this.#slots
    for (const fault of [...this.#faults, ...more]) {
      for (let left = random.int(1, 2); left > 0; left--) this.#fault(fault)
    }
    let upgradedAt = slots.length
    if (this.#isOld) {
      upgradedAt = 0
      for (const node of random.some(this.#nodes, this.#nodes.length)) {
        upgradedAt += random.int(1, Math.floor(slots.length / (this.#nodes.length + 1)))
        slots[upgradedAt]!.push(`upgrade ${node}`)
      }
    }
    return slots.flatMap((before, at) => {
      const application = random.pick(this.#applications)
      // After an upgrade, half of the requests are for keys that format 1 has not touched.
      const key = at > upgradedAt && random.chance(0.5) ? `${application}2` : application
      const fixedKey = at > upgradedAt ? `${FIXED_PREFIX}2` : FIXED_PREFIX
      const readings =
        sensor?.chance(0.6) === true ? [...this.#request(sensor, SENSOR, fixedKey), 'pass 12'] : []
      const requests = this.#request(random, this.#requests[application]!, key)
      return [...before, ...readings, ...requests, ...this.#pause()]
    })
  }

  #request(random: Seeded, requests: readonly string[], key: string): string[] {
    const node = random.pick(this.#nodes)
    const request = random
      .pick(requests)
      .replaceAll(/\bK\b/g, key)
      .replaceAll(/\bF\b/g, random.pick(['a', 'b', 'c']))
      .replaceAll(/\bT\b/g, String(random.int(1, random.pick(this.#tempo.ttls)) * 1_000))
    return request
      .split(', ')
      .flatMap((command, at) => [...(at > 0 ? ['pass 12'] : []), `${node}: ${command}`])
  }

  #pause(): string[] {
    const most = this.#random.pick(this.#tempo.pauses)
    return most === 0 ? [] : [`pass ${this.#random.int(1, most)}`]
  }

  /** Puts the beginning of a fault before one request, and its end before a later one, or nowhere. */
  #fault(fault: Fault, at?: number, where?: number): void {
    const random = this.#random
    const node = where ?? random.pick(this.#nodes)
    const from = at ?? random.int(0, this.#slots.length - 1)
    const to = from + random.int(1, 12)
    const during = (begin: string, ...end: string[]): void => {
      this.#slots[from]!.push(begin)
      this.#slots[to]?.push(...end)
    }
    switch (fault) {
      case 'partition':
        return during(`split ${random.some(this.#nodes, random.int(1, 2)).join(' ')}`, 'heal')
      case 'gossip':
        return during(`gossip ${random.pick([0.3, 1])}`, 'gossip 0')
      case 'links':
        return during('links 0.03', 'links 0')
      case 'latency':
        // Rounds of garbage collection take seconds, so requests fall into them.
        this.#slots[from]!.push(`gossip ${random.pick([0, 1])}`)
        return during(`delay ${random.pick([300, 2_000])}`, 'delay 5')
      case 'extension': {
        // The key expires on one side of a partition, and lives on at the other.
        const key = random.pick(this.#applications)
        const other = random.pick(this.#nodes)
        this.#slots[from]!.push(
          'pass 50',
          `${node}: PEXPIRE ${key} 2000`,
          'pass 50',
          `split ${node}`,
        )
        this.#slots[from]!.push(
          `${other}: ${random.pick([`PERSIST ${key}`, `PEXPIRE ${key} 90000`])}`,
        )
        return during(`pass ${random.pick([500, 2_500, 2_500, 40_000])}`, 'heal')
      }
      case 'turns': {
        // Node 0 meets the others one by one. A key expires on it, and one of them extends it at some moment.
        const key = random.pick(this.#applications)
        const extension = random.pick([`PERSIST ${key}`, `PEXPIRE ${key} 300000`])
        const turns = Array.from({ length: random.int(2, 8) }, (_, turn) => [
          `only 0 ${1 + ((node + turn) % (this.#nodes.length - 1))}`,
          ...(random.chance(0.3) ? [`${random.pick(this.#nodes)}: ${extension}`] : []),
          `pass ${random.pick([300, 3_000, 3_000, 12_000])}`,
        ])
        const ttl = `${node}: PEXPIRE ${key} ${random.pick([2_000, 8_000])}`
        this.#slots[from]!.push('pass 50', ttl, `pass ${random.pick([1, 100])}`)
        const gap = random.int(0, 1)
        for (const [turn, steps] of turns.entries()) this.#slots[from + gap * turn]?.push(...steps)
        return void this.#slots[to + gap * turns.length]?.push('heal')
      }
      case 'memory':
        this.#fault('extension', from, node)
        return during(`room ${node} ${random.pick([600, 1_500, 4_000])}`, `room ${node} 0`)
      case 'forgetting': {
        // An upgrade would not wait for that member.
        if (this.#isOld) return
        const key = random.pick(this.#applications)
        const by = random.chance(0.7) ? this.#nodes : [random.pick(this.#nodes)]
        this.#slots[from]!.push('pass 50', `0: PEXPIRE ${key} 4000`, 'pass 50', `split ${node}`)
        this.#slots[from]!.push(
          `${node}: PEXPIRE ${key} 300000`,
          'pass 3000',
          `ignore ${node} ${by.join(' ')}`,
        )
        return during(`pass ${random.pick([500, 30_000])}`, 'heal')
      }
      case 'crash':
        this.#slots[from]!.push(`crash ${node}`)
        return void this.#slots[random.pick([from, to])]?.push(`start ${node}`)
      case 'clock': {
        const error = random.pick(CLOCK_ERRORS) * random.pick([1, -1])
        return during(`clock ${node} ${error}`, `clock ${node} 0`)
      }
      case 'absence': {
        if (++this.#sleeps > SLEEPS_MAX) return
        const days = [`sleep ${2 * DAY_MS}`, `pass ${random.int(1, 40_000)}`]
        return random.chance(0.5)
          ? during(`split ${node}`, ...days, 'heal')
          : during(`crash ${node}`, ...days, `start ${node}`)
      }
      case 'departure':
        // Without its hub a star is no fleet, and an upgrade waits for every member.
        if (this.#isOld || (this.#isStar && node === 0)) return
        return during(`leave ${node}`, ...(random.chance(0.3) ? [`forget ${node}`] : []))
    }
  }
}
