/** Names the counters that have grown with the number of daemons, and the command that shrinks one. */
import type { Status } from '../../api/daemon.ts'
import type { Finding } from '../../api/web-ui.ts'
import { quoteBytes, unquote } from '../../text/escapes.ts'
import { formatCount } from '../../text/quantities.ts'
import { shellQuote } from '../output/shell-words.ts'

type LargeCounter = NonNullable<Status['largeCounters']>[number]

/** Each writes the current value back in one transaction, so that no increment falls in between. */
const RESET_SCRIPTS = {
  key: "redis.call('SET',KEYS[1],redis.call('GET',KEYS[1]),'KEEPTTL')",
  field: "redis.call('HSET',KEYS[1],ARGV[1],redis.call('HGET',KEYS[1],ARGV[1]))",
  score: "redis.call('ZADD',KEYS[1],redis.call('ZSCORE',KEYS[1],ARGV[1]),ARGV[1])",
}

export function diagnoseLargeCounters({ largeCounters = [] }: Status): Finding {
  const check = 'counters'
  const [largest] = largeCounters
  if (largest === undefined) return { check, level: 'ok', text: 'no counter has grown large' }
  const each = largeCounters.map(
    (one) => `${namesOf(one).join(' ')} (${formatCount(one.items, 'item')})`,
  )
  const database = largest.database === 0 ? '' : ` -n ${largest.database}`
  const script = RESET_SCRIPTS[largest.part?.kind ?? 'key']
  const text =
    `Every daemon that has ever incremented a counter leaves an item in it: ${each.join(', ')}. They cost memory, and slow down a start ` +
    'and a first sync. To keep the value and free the items within seven days, run this on one daemon only, with the Redis socket of ' +
    `this map: redis-cli -s SOCKET${database} EVAL "${script}" 1 ${namesOf(largest).join(' ')}`
  return { check, level: 'note', text }
}

/** The key, and the field or member, as words of a shell. */
function namesOf({ key, part }: LargeCounter): string[] {
  return (part === undefined ? [key] : [key, part.name]).map((base64) => {
    const text = quoteBytes(Buffer.from(base64, 'base64'))
    return unquote(text) === undefined ? shellQuote(text) : text
  })
}
