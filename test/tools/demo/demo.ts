/**
 * `npm run demo`: three real daemons in three processes, shown at what they do. Every claim that is printed was checked;
 * exit code 0 says that all held. Whatever happens, no process and no file of it is left behind.
 */
import { differences, digestText } from '../../harness/daemons.ts'
import { claimCount, ClaimFailed } from './claims.ts'
import { partitionAndHeal } from './partition.ts'
import { deleteWhileAway } from './deletes.ts'
import { end } from './end.ts'
import { Interrupted, interruption } from './interruption.ts'
import { killAndRepair } from './kill.ts'
import { load } from './load.ts'
import { showPage } from './page.ts'
import * as screen from './screen.ts'
import { Stage } from './stage.ts'
import { startThree } from './start.ts'

const hasPage = process.argv.includes('--page')

async function play(stage: Stage): Promise<void> {
  screen.title('hearsay: one map on three daemons')
  for (const act of [startThree, load, partitionAndHeal, killAndRepair, deleteWhileAway, end]) {
    await act(stage)
  }
}

async function explain(stage: Stage, error: unknown): Promise<void> {
  const running = stage.daemons.filter((one) => one.running)
  for (const { name, client } of running) {
    const status = await client.status().catch(String)
    screen.note(`${name}: ${typeof status === 'string' ? status : digestText(status)}`)
  }
  for (const line of await differences(running).catch(() => [])) screen.note(line)
  process.stderr.write(`${stage.daemons.map((one) => one.report()).join('\n')}\n`)
  screen.last(false, reasonOf(stage, error))
}

function reasonOf({ daemons }: Stage, error: unknown): string {
  if (error instanceof ClaimFailed) return error.message
  const dead = daemons.filter((one) => one.unexpectedExits.length > 0).map(({ name }) => name)
  if (dead.length > 0) return `The demo failed: ${dead.join(' and ')} ended by itself.`
  return `The demo failed: ${String(error)}`
}

async function main(): Promise<number> {
  const start = performance.now()
  const stage = new Stage()
  const interrupted = interruption()
  const playing = hasPage ? showPage(stage) : play(stage)
  // After an interruption it fails of its own, since its daemons are gone.
  playing.catch(() => undefined)
  try {
    await Promise.race([playing, interrupted])
    if (hasPage) return 0
    const seconds = ((performance.now() - start) / 1000).toFixed(1)
    screen.last(true, `All ${claimCount()} claims held, in ${seconds} s.`)
    screen.next(
      'Now start a daemon of your own. It says how to write to it, and how to add more:',
      ['npm start'],
    )
    return 0
  } catch (error) {
    screen.endLiveLine()
    if (error instanceof Interrupted) return error.code
    await explain(stage, error)
    return 1
  } finally {
    await stage.fleet.close().catch(() => undefined)
  }
}

process.exit(await main())
