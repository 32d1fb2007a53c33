/**
 * Posts and likes from both sides of a partition: nothing is lost, and the likes are exact.
 *
 * The feed is a capped list, so concurrent posts all stay, in the same order everywhere. The likes of a day's posts are a sorted
 * set, so concurrent increments add up.
 */
import { randomUUID } from 'node:crypto'
import { connect } from 'hearsay/client'
import type { Client } from 'hearsay/client'

const POSTS_MAX = 1000
const LIKES_TTL_MS = 30 * 24 * 60 * 60 * 1000

export interface Post {
  id: string
  day: string
  author: string
  text: string
}

export async function post(map: Client, author: string, text: string): Promise<Post> {
  const one = { id: randomUUID(), day: new Date().toISOString().slice(0, 10), author, text }
  await map.batch([
    { op: 'rpush', key: 'posts', value: JSON.stringify(one) },
    { op: 'ltrim', key: 'posts', start: -POSTS_MAX, stop: -1 },
  ])
  return one
}

export async function like(map: Client, { id, day }: Post): Promise<void> {
  await map.batch([
    { op: 'zincr', key: `likes/${day}`, member: id },
    { op: 'expire', key: `likes/${day}`, ttlMs: LIKES_TTL_MS },
  ])
}

/** The latest posts in chronological order, with their likes. */
export async function feed(map: Client, count = 20): Promise<string[]> {
  const lines: string[] = []
  for (const value of await map.lrange('posts', { start: -count })) {
    const { id, day, author, text } = JSON.parse(value) as Post
    const likes = await map.zscore(`likes/${day}`, id)
    lines.push(`${author}: ${text} (${likes?.score ?? 0} likes)`)
  }
  return lines
}

/** The ids of the ten posts of a day with the most likes. */
export async function mostLiked(map: Client, day: string): Promise<string[]> {
  const top = await map.zrange(`likes/${day}`, { stop: 9, reverse: true })
  return top.map(({ member }) => member)
}

// Runs only if this file is the program, not if it is imported.
if (process.argv[1] === import.meta.filename) {
  const map = await connect()
  const first = await post(map, 'anna', 'We sail tomorrow')
  await like(map, first)
  for (const line of await feed(map)) console.log(line)
  console.log(`most liked: ${(await mostLiked(map, first.day)).join(', ')}`)
}
