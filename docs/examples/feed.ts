/**
 * Posts and likes from both sides of a partition: nothing is lost, and the likes are exact.
 *
 * Each post has its own key, so two authors never conflict. Likes are a counter, so concurrent increments add up.
 */
import { connect } from 'hearsay/client'
import type { Client } from 'hearsay/client'

/** Writes a post, and returns its id. */
export async function post(map: Client, author: string, text: string): Promise<string> {
  const id = `${new Date().toISOString()}/${author}`
  await map.put(`posts/${id}`, text)
  return id
}

export async function like(map: Client, id: string): Promise<void> {
  await map.incr(`likes/${id}`)
}

/** The posts in chronological order, with their likes. */
export async function feed(map: Client): Promise<string[]> {
  const posts: string[] = []
  for await (const { key, value } of map.list('posts/')) {
    const id = key.slice('posts/'.length)
    const likes = (await map.get(`likes/${id}`)) ?? 0
    posts.push(`${id.split('/')[1]}: ${value} (${likes} likes)`)
  }
  return posts
}

// Runs only if this file is the program, not if it is imported.
if (process.argv[1] === import.meta.filename) {
  const map = await connect({ waitForReady: true })
  await like(map, await post(map, 'anna', 'We sail tomorrow'))
  for (const line of await feed(map)) console.log(line)
}
