/** Plays the recipe docs/examples/sensors.ts on three daemons. */
import { readings, record } from '../../../../docs/examples/sensors.ts'
import type { Scene } from './scene.ts'

export async function play({ berlin, rome, partition, heal }: Scene): Promise<void> {
  let clock = Date.UTC(2030, 0)
  let measured = 0
  const measure = async (times: number): Promise<void> => {
    for (let i = 0; i < times; i++) {
      clock += 60_000
      await record(rome, new Date(clock), 15 + 10 * Math.sin(measured++ / 100))
    }
  }
  const report = async (): Promise<void> => {
    let [count, sum] = [0, 0]
    for await (const { value } of readings(berlin)) [count, sum] = [count + 1, sum + value]
    console.log(
      `  berlin has ${count} of ${measured} readings, ${(sum / count).toFixed(1)} degrees on average`,
    )
  }

  await measure(100)
  await heal()
  console.log('the ship is in the harbour:')
  await report()
  for (const day of [1, 2]) {
    await partition()
    await measure(100)
    console.log(`day ${day}, the ship is at sea:`)
    await report()
    await heal()
    console.log('it is back:')
    await report()
  }
}
