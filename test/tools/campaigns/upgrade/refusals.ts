/** What an operator sees when a release is too old. */
import type { TestDaemon } from '../../../harness/daemons.ts'
import { hearsay } from '../../../harness/in-process.ts'
import { eventually } from '../timeouts.ts'
import { PREVIOUS } from './builds.ts'

export const STEP = new RegExp(`Upgrade hearsay there.*members that run ${PREVIOUS}`)

/** One line of the log has the text and the step. */
export async function untilLogged(daemon: TestDaemon, text: string): Promise<void> {
  await eventually(`${daemon.name} to log "${text}" with the step`, () =>
    daemon.logged(text).some((line) => STEP.test(line)),
  )
}

/** One check of `doctor` names the old machine and the step. */
export async function untilDoctorNames(daemon: TestDaemon, old: TestDaemon): Promise<void> {
  let out = ''
  const name = new RegExp(`\\b${old.name}\\b`)
  const isNamed = async (): Promise<boolean> => {
    ;({ out } = await hearsay(daemon, 'doctor', '--json'))
    const { findings } = JSON.parse(out) as { findings: { text: string }[] }
    return findings.some(({ text }) => name.test(text) && STEP.test(text))
  }
  await eventually(`doctor on ${daemon.name} to name ${old.name}`, isNamed, () => out)
}
