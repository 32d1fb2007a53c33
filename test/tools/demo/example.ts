/** `npm run example -- NAME`: starts three daemons, and plays a recipe of docs/examples on them. */
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'

import { connect } from 'hearsay/client'
import { converged, linked, PROJECT_ROOT, until } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { Interrupted, interruption } from './interruption.ts'
import type { Scene } from './scenes/scene.ts'
import * as screen from './screen.ts'
import { Stage } from './stage.ts'

const SOURCES = path.join(PROJECT_ROOT, 'docs/examples')
const names = readdirSync(SOURCES)
  .filter((file) => file.endsWith('.ts'))
  .map((file) => path.basename(file, '.ts'))

/** The first sentence of its file. */
function about(name: string): string {
  const [, text = ''] =
    /^\/\*\*\n \* (.*)$/m.exec(readFileSync(path.join(SOURCES, `${name}.ts`), 'utf8')) ?? []
  return text
}

async function play(name: string, stage: Stage): Promise<void> {
  screen.title(about(name))
  screen.note(`docs/examples/${name}.ts, on three daemons`)
  const machines: TestDaemon[] = []
  for (const machine of ['berlin', 'oslo', 'rome']) {
    machines.push(await screen.during(`starting ${machine}`, stage.start(machine)))
  }
  await screen.during('finding each other', linked(machines))
  await converged(machines)
  const [berlin, oslo, rome] = machines as [TestDaemon, TestDaemon, TestDaemon]
  const scene: Scene = {
    berlin: await connect({ socket: berlin.socket }),
    oslo: await connect({ socket: oslo.socket }),
    rome: await connect({ socket: rome.socket }),
    partition: async () => {
      await stage.isolate(rome)
      await until('rome to be cut off', async () => (await rome.client.peers()).length === 0)
    },
    heal: async () => {
      await stage.heal()
      await stage.agreed('waiting until all three have the same map')
    },
  }
  const file = path.join(import.meta.dirname, 'scenes', `${name}.js`)
  const example = (await import(file)) as { play: (scene: Scene) => Promise<void> }
  console.log()
  await example.play(scene)
}

async function main(name: string): Promise<number> {
  if (!names.includes(name)) {
    if (name !== '') console.error(`There is no example ${name}.\n`)
    console.error('npm run example -- NAME, where NAME is one of:\n')
    for (const one of names) console.error(`  ${one.padEnd(10)} ${about(one)}`)
    return 2
  }
  const stage = new Stage()
  const playing = play(name, stage)
  // After an interruption it fails of its own, since its daemons are gone.
  playing.catch(() => undefined)
  try {
    await Promise.race([playing, interruption()])
    return 0
  } catch (error) {
    screen.endLiveLine()
    if (error instanceof Interrupted) return error.code
    console.error(error)
    return 1
  } finally {
    await stage.fleet.close().catch(() => undefined)
  }
}

process.exit(await main(process.argv[2] ?? ''))
