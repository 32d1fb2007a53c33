/** `hearsay render`: keeps a file equal to the result of a template, and runs a command after each change of the file. */
import { readFile, realpath, rm, stat } from 'node:fs/promises'
import path from 'node:path'

import type { ControlClient } from '../../control/client/client.ts'
import { HearsayError } from '../../errors.ts'
import { writeFileAtomic } from '../../store/durable-files.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import { formatErrorLine } from '../../terminal/exit.ts'
import { writeOutputFile } from '../output/output-file.ts'
import { print, printLine, printToStderr } from '../../terminal/output.ts'
import { exitWithChildStatus, runChildAndExitIfSignalled } from '../../terminal/child.ts'
import type { Outcome } from '../../terminal/child.ts'
import { SyncedMapReader } from './synced-map-reader.ts'
import { runOnChanges } from './react.ts'
import type { Timing } from './react.ts'
import type { Template } from './template.ts'

export interface Rendering extends Timing {
  template: Template
  /** `-` is standard output. */
  file: string
  /** Empty if there is none. */
  command: readonly string[]
  /** A line for the shell, in which `{}` stands for the new file. */
  check: string | undefined
  json: boolean
}

export async function renderOnce(client: ControlClient, rendering: Rendering): Promise<void> {
  const { template, file, command, json, timeoutMs } = rendering
  const text = await new SyncedMapReader(client, timeoutMs).readWhenSynced(template)
  if (text instanceof HearsayError) throw text
  if (file === '-') return print(text)
  const changed = await writeIfChanged(rendering, text)
  await printRenderResult(file, changed, json)
  if (command.length === 0 || !(changed || (await didLastReloadCommandFail(file)))) return
  const outcome = await runCommand(rendering)
  if (outcome.problem === undefined) return
  printToStderr(outcome.problem)
  exitWithChildStatus(outcome)
}

export function renderOnChange(client: ControlClient, rendering: Rendering): Promise<never> {
  const { template, file, command, json } = rendering
  let isFirst = true
  /** The file has changed, and the command has not succeeded since. */
  let isCommandDue = false
  /** Why the file is out of date. Each reason is said once. */
  let problem: string | undefined
  const keepOld = (error: HearsayError): void => {
    if (error.message !== problem)
      printToStderr(`${formatErrorLine(error)}; ${sanitizeForTerminal(file)} stays as it is`)
    problem = error.message
  }
  const write = async (text: string): Promise<boolean> => {
    try {
      const changed = await writeIfChanged(rendering, text)
      if (changed || isFirst || problem !== undefined) await printRenderResult(file, changed, json)
      if (changed || (isFirst && (await didLastReloadCommandFail(file))))
        isCommandDue = command.length > 0
      isFirst = false
      problem = undefined
      return true
    } catch (error) {
      // At the start the path is probably wrong. Later the disk may be full for a while.
      if (!(error instanceof HearsayError) || (isFirst && error.code !== 'BAD_TEMPLATE'))
        throw error
      keepOld(error)
      return false
    }
  }
  return runOnChanges(client, rendering, {
    read: template,
    async act(text) {
      if (text instanceof HearsayError) keepOld(text)
      else if (!(await write(text))) return 'retry'
      if (!isCommandDue) return 'done'
      const outcome = await runCommand(rendering)
      isCommandDue = outcome.problem !== undefined
      if (isCommandDue) printToStderr(`${outcome.problem}; it will run again`)
      return isCommandDue ? 'retry' : 'done'
    },
  })
}

/** Leaves a marker after a failure. Otherwise the next `render` would find the file up to date, and never reload. */
async function runCommand({ file, command, commandTimeoutMs }: Rendering): Promise<Outcome> {
  const outcome = await runChildAndExitIfSignalled(command, { limitMs: commandTimeoutMs })
  const marker = await resolveFailedCommandMarkerPath(file)
  if (marker === undefined) return outcome
  const hasFailed = outcome.problem !== undefined
  // A full disk must not hide the outcome of the command.
  await (hasFailed ? writeFileAtomic(marker, '', 0o644) : rm(marker)).catch(() => undefined)
  return outcome
}

async function didLastReloadCommandFail(outputFile: string): Promise<boolean> {
  const marker = await resolveFailedCommandMarkerPath(outputFile)
  return marker !== undefined && (await stat(marker).catch(() => undefined)) !== undefined
}

/**
 * The path of the marker of a failed command. It is hidden from a reader that includes `DIRECTORY/*`. A pipe or a device has
 * none.
 */
async function resolveFailedCommandMarkerPath(file: string): Promise<string | undefined> {
  try {
    const target = await realpath(file)
    if (!(await stat(target)).isFile()) return undefined
    return path.join(path.dirname(target), `.hearsay-${path.basename(target)}.failed`)
  } catch {
    return undefined
  }
}

/** Writes the file if its content differs, and returns whether it did. */
async function writeIfChanged(
  { file, check, commandTimeoutMs }: Rendering,
  text: string,
): Promise<boolean> {
  const bytes = Buffer.from(text)
  const old = await stat(file).catch(() => undefined)
  if (old?.isFile() === true && old.size === bytes.length) {
    const content = await readFile(file).catch(() => undefined)
    if (content?.equals(bytes) === true) return false
  }
  await writeOutputFile(file, (write) => write(bytes), {
    forOthers: true,
    ...(check === undefined
      ? {}
      : { check: (newFile) => validateRenderedFile(check, newFile, commandTimeoutMs) }),
  })
  return true
}

/** Runs the user's `--check` command on the new file. Throws BAD_TEMPLATE if the command fails. */
async function validateRenderedFile(
  checkCommand: string,
  newFile: string,
  limitMs: number | undefined,
): Promise<void> {
  // The shell never reads the path itself, which may have any character.
  const line = checkCommand.replaceAll(/(["']?)\{\}\1/g, () => '"$1"')
  const words = ['/bin/sh', '-c', line, 'sh', path.resolve(newFile)]
  const { problem } = await runChildAndExitIfSignalled(words, { limitMs, name: 'the check' })
  if (problem !== undefined)
    throw new HearsayError('BAD_TEMPLATE', `the result is refused: ${problem}`)
}

async function printRenderResult(file: string, changed: boolean, json: boolean): Promise<void> {
  if (json) await printLine(JSON.stringify({ file, changed }))
  else
    printToStderr(
      changed ? `wrote ${sanitizeForTerminal(file)}` : `${sanitizeForTerminal(file)} is up to date`,
    )
}
