/** The programs that are tried, and the packages that they need. */

export interface Program {
  name: string
  /** The package whose version is shown. */
  from: string
  /** A function in the file of trials with this ending, or in `tools.ts`. */
  trial: `${'mjs' | 'py' | 'rb' | 'php' | 'tool'} ${string}`
  /** What a result of its trial does not show. */
  remark?: string
}

const FLUSH = 'clearing needs `redis.allowFlush`'
const LOCKS = 'its locks do not lock between machines'
const QUEUE = 'a job queue: left out on purpose'

const ROWS: [name: string, from: string, trial: Program['trial'], remark?: string][] = [
  ['connect-redis', 'connect-redis', 'mjs connect-redis'],
  ['redis-sessions', 'redis-sessions', 'mjs redis-sessions', 'with its cache'],
  ['phpredis sessions', 'php8.2-redis', 'php sessions', LOCKS],
  ['redis-rack', 'ruby-redis-rack', 'rb redis_rack'],
  ['Flask-Session', 'python3-flask-session', 'py flask_session'],
  ['Flask-Caching', 'python3-flask-caching', 'py flask_caching'],
  ['unstorage', 'unstorage', 'mjs unstorage'],
  ['cache-manager', 'cache-manager', 'mjs cache-manager', 'keys have at most 1 KiB'],
  ['bentocache', 'bentocache', 'mjs bentocache', 'with its memory cache and Redis bus'],
  ['django-redis', 'python3-django-redis', 'py django_redis', `${FLUSH}; ${LOCKS}`],
  ['Rails cache', 'ruby-activesupport', 'rb rails_cache', FLUSH],
  ['Symfony cache', 'php-symfony-cache', 'php symfony', FLUSH],
  ['Symfony cache with tags', 'php-symfony-cache', 'php symfony_tags'],
  ['Laravel cache and limiter', 'php-illuminate-cache', 'php laravel', `${FLUSH}; ${LOCKS}`],
  ['LaunchDarkly store', '@launchdarkly/node-server-sdk-redis', 'mjs launchdarkly'],
  ['rack-attack', 'ruby-rack-attack', 'rb rack_attack'],
  ['rate-limiter-flexible', 'rate-limiter-flexible', 'mjs rate-limiter-flexible'],
  ['rate-limit-redis', 'rate-limit-redis', 'mjs rate-limit-redis'],
  ['@fastify/rate-limit', '@fastify/rate-limit', 'mjs fastify-rate-limit'],
  ['limits, fixed window', 'python3-limits', 'py limits_fixed'],
  ['socket.io adapter', '@socket.io/redis-adapter', 'mjs socket.io'],
  ['socket.io sharded adapter', '@socket.io/redis-adapter', 'mjs socket.io-sharded'],
  ['redis-commander', 'redis-commander', 'mjs redis-commander'],
  ['redis_exporter', 'prometheus-redis-exporter', 'tool exporter'],
  ['redis-cli --stat', 'redis-tools', 'tool stat'],
  ['redlock', 'redlock', 'mjs redlock', LOCKS],
  ['limits, moving window', 'python3-limits', 'py limits_moving'],
  ['winston-redis', 'winston-redis', 'mjs winston-redis'],
  ['rsyslog omhiredis', 'rsyslog-hiredis', 'tool rsyslog'],
  ['async-ratelimiter', 'async-ratelimiter', 'mjs async-ratelimiter'],
  ['redis-rank', 'redis-rank', 'mjs redis-rank'],
  ['node-redis client-side cache', 'redis', 'mjs client-side-cache'],
  [
    'socket.io streams adapter',
    '@socket.io/redis-streams-adapter',
    'mjs socket.io-streams',
    'use one of the other adapters',
  ],
  ['BullMQ', 'bullmq', 'mjs bullmq', QUEUE],
  ['RQ', 'python3-rq', 'py rq', `${QUEUE}. A burst worker runs one job before it fails`],
]

export const PROGRAMS: readonly Program[] = ROWS.map(([name, from, trial, remark]) => ({
  name,
  from,
  trial,
  ...(remark === undefined ? {} : { remark }),
}))

export const FROM_NPM = `
  @fastify/rate-limit@11 @keyv/redis@5 @launchdarkly/node-server-sdk@9 @launchdarkly/node-server-sdk-redis@4
  @redis/client@6 @socket.io/redis-adapter@8 @socket.io/redis-streams-adapter@0.3 async-ratelimiter@1 bentocache@1 bullmq@6
  cache-manager@7 connect-redis@9 express@5 express-rate-limit@8 express-session@1 fastify@5 ioredis@6 keyv@5 rate-limit-redis@6
  rate-limiter-flexible@11 redis@6 redis2@npm:redis@2 redis-commander@0.9 redis-rank@2 redis-sessions@4 redlock@4
  socket.io@4 socket.io-client@4 unstorage@1 winston@3 winston-redis@3`
  .trim()
  .split(/\s+/)

/** Of Debian 12. */
export function fromDebian(chosen: readonly Program[]): string[] {
  const isOfNpm = ({ trial }: Program): boolean => trial.startsWith('mjs')
  if (chosen.every(isOfNpm)) return ['redis-server']
  const all = PROGRAMS.filter((one) => !isOfNpm(one)).map(({ from }) => from)
  return [...new Set(all), 'php8.2-cli', 'php-illuminate-redis', 'python3-django', 'redis-server']
}
