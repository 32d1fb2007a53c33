/** Plays the recipe docs/examples/logs.ts on three daemons. */
import { lines, Log } from '../../../docs/examples/logs.ts'
import type { Scene } from './scene.ts'

export async function play({ berlin, oslo, rome, partition, heal }: Scene): Promise<void> {
  const [inBerlin, inOslo, inRome] = [
    new Log(berlin, 'berlin'),
    new Log(oslo, 'oslo'),
    new Log(rome, 'rome'),
  ]
  const at = (time: string): Date => new Date(`2030-01-01T${time}Z`)
  await inBerlin.write('order 17 is taken', at('12:00:00'))
  await partition()
  await inRome.write('order 17 is packed', at('12:00:01'))
  await inOslo.write('order 17 is paid', at('12:00:02'))

  console.log('read in oslo, while rome is partitioned:')
  for await (const line of lines(oslo)) console.log(`  ${line}`)
  await inBerlin.write('order 17 is sent', at('12:00:03'))
  await heal()
  console.log('read in oslo, when rome is back:')
  for await (const line of lines(oslo)) console.log(`  ${line}`)
  console.log('read in rome, from 12:00:02 on:')
  for await (const line of lines(rome, '2030-01-01T12:00:02')) console.log(`  ${line}`)
}
