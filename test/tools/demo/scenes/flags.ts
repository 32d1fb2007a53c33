/** Plays the recipe docs/examples/flags.ts on three daemons. */
import type { Client } from 'hearsay/client'
import { applied, Flags } from '../../../../docs/examples/flags.ts'
import type { Scene } from './scene.ts'

export async function play({ berlin, oslo, rome, partition, heal }: Scene): Promise<void> {
  const ended = new AbortController()
  const programs = Object.entries({ berlin, oslo, rome }).map(([name, map]) => new Flags(map, name))
  const following = programs.map((flags) => flags.follow(ended.signal))

  await berlin.put('flags/new-checkout', 'off')
  await showUntil(berlin, 'berlin off, oslo off, rome off')
  await partition()
  console.log('rome is partitioned; berlin turns the flag on')
  await berlin.put('flags/new-checkout', 'on')
  await showUntil(berlin, 'berlin on, oslo on, rome off')
  console.log(`in rome it is still ${programs[2]?.isOn('new-checkout') === true ? 'on' : 'off'}`)
  console.log('the partition heals')
  await heal()
  await showUntil(berlin, 'berlin on, oslo on, rome on')

  ended.abort()
  await Promise.all(following)
}

/** Prints which machine has which value, until that is as expected. */
async function showUntil(map: Client, expected: string): Promise<void> {
  let last = ''
  for await (const _ of map.watch('flags-applied/new-checkout/')) {
    const now = await applied(map, 'new-checkout')
    if (now !== last) console.log(`new-checkout: ${now}`)
    last = now
    if (now === expected) return
  }
}
