/**
 * The baskets of a web shop, written for Redis: counters, hashes, sets, TTLs, transactions and Pub/Sub. Nothing in it is
 * specific to hearsay.
 *
 *     REDIS=ADDRESS node basket.js CUSTOMER THING...
 *
 * ADDRESS is a URL, or the path of a unix socket.
 */
import { Redis } from 'ioredis'

const TTL_S = 7 * 24 * 3600

const [customer = 'anna', ...things] = process.argv.slice(2)
const redis = new Redis(process.env['REDIS'] ?? 'redis://127.0.0.1:6379')

const visits = await redis.incr('visits')
const basket = `basket:${customer}`
for (const thing of things) {
  await redis
    .multi()
    .hincrby(basket, thing, 1)
    .expire(basket, TTL_S)
    .sadd('customers', customer)
    .exec()
  await redis.publish('baskets', `${customer} takes ${thing}`)
}

console.log(`visit ${visits}, ${await redis.scard('customers')} customers`)
const held = await redis.hgetall(basket)
const list = Object.keys(held)
  .sort()
  .map((thing) => `${held[thing]} ${thing}`)
console.log(`${customer} has ${list.join(', ')}`)
await redis.quit()
