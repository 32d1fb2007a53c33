/** Plays the recipe docs/examples/seat.ts on three daemons. */
import { sell } from '../../../../docs/examples/seat.ts'
import type { Scene } from './scene.ts'

export async function play({ berlin, rome, partition, heal }: Scene): Promise<void> {
  console.log('berlin and rome sell seats. It seems to work:')
  await sell(berlin, '7A', 'anna')
  await heal()
  await sell(rome, '7A', 'ben')

  console.log('during a partition, both sell seat 7B:')
  await partition()
  await sell(berlin, '7B', 'anna')
  await sell(rome, '7B', 'ben')

  console.log('the partition heals:')
  await heal()
  const passengers = await berlin.getAll('seats/7B')
  console.log(`  seat 7B belongs to ${passengers.sort().join(' and ')}`)
}
