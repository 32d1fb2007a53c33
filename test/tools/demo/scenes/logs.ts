/** Plays the recipe docs/examples/logs.ts on three daemons. */
import type { Client } from 'hearsay/client'
import { log, since } from '../../../../docs/examples/logs.ts'
import type { Scene } from './scene.ts'

export async function play({ berlin, oslo, rome, partition, heal }: Scene): Promise<void> {
  const at = (time: string): Date => new Date(`2030-01-01T${time}Z`)
  const write = (map: Client, machine: string, text: string, time: string): Promise<void> =>
    log(map, machine, text, at(time))
  const show = async (title: string, map: Client, from = '12:00:00'): Promise<void> => {
    console.log(title)
    for await (const line of since(map, at(from))) console.log(`  ${line}`)
  }
  await write(berlin, 'berlin', 'order 17 is taken', '12:00:00')
  await partition()
  await write(rome, 'rome', 'order 17 is packed', '12:00:01')
  await write(oslo, 'oslo', 'order 17 is paid', '12:00:02')

  await show('read in oslo, while rome is partitioned:', oslo)
  await write(berlin, 'berlin', 'order 17 is sent', '12:00:03')
  await heal()
  await show('read in oslo, when rome is back:', oslo)
  await show('read in rome, from 12:00:02 on:', rome, '12:00:02')
}
