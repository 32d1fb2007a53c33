/** Plays the recipe docs/examples/feed.ts on three daemons. */
import type { Client } from 'hearsay/client'
import { feed, like, post } from '../../../../docs/examples/feed.ts'
import type { Post } from '../../../../docs/examples/feed.ts'
import { nextMillisecond } from './scene.ts'
import type { Scene } from './scene.ts'

export async function play({ berlin, oslo, rome, partition, heal }: Scene): Promise<void> {
  const show = async (name: string, map: Client): Promise<void> => {
    console.log(`${name}:\n  ${(await feed(map)).join('\n  ')}`)
  }
  const likeOften = async (map: Client, liked: Post, times: number): Promise<void> => {
    await Promise.all(Array.from({ length: times }, () => like(map, liked)))
  }

  const first = await post(berlin, 'anna', 'We sail tomorrow')
  await likeOften(oslo, first, 10)
  await heal()

  console.log('rome is partitioned; people post and like on both sides')
  await partition()
  await post(berlin, 'ben', 'Is there a seat left?')
  await nextMillisecond()
  await post(rome, 'eva', 'I wait for you in the harbour')
  await likeOften(berlin, first, 20)
  await likeOften(rome, first, 30)
  await show('berlin', berlin)
  await show('rome', rome)

  console.log('the partition heals')
  await heal()
  await show('berlin', berlin)
  await show('rome', rome)
}
