/** Whether a process survives when it opens a store (`level-trial.ts`). */
import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'

const PROGRAM = fileURLToPath(new URL('level-trial.js', import.meta.url))
/** How much of LevelDB's last message is kept. */
const TEXT_CHARACTERS_MAX = 500

/** Describes the signal that killed the process. Undefined if the process survived, or could not be started. */
export function deadly(directory: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const child = fork(PROGRAM, [directory], {
      execArgv: [],
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
    let output = ''
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      output = (output + text).slice(0, TEXT_CHARACTERS_MAX)
    })
    child.once('error', () => resolve(undefined))
    child.once('close', (_code, signal) => {
      resolve(signal === null ? undefined : `${signal}: ${output.trim()}`)
    })
  })
}
