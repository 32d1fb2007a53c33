/**
 * Opens the store in a directory, also if it is damaged.
 *
 * If the lists of LevelDB are damaged or missing, it makes new ones from the tables and logs that it finds. Then records may be
 * missing, and deleted records may be back; the caller of `load` notices this by its sums.
 *
 * When LevelDB merges a table whose keys are in the wrong order, the process aborts. So if a table is damaged, another
 * process opens the store first (`level-trial.ts`). If that process is killed by a signal, the store is refused.
 */
import { readdir, readFile, rm } from 'node:fs/promises'
import path from 'node:path'
import { ClassicLevel } from 'classic-level'
import { errorCodeOf } from './durable-files.ts'
import { storeDamagedError, openFailedError, innermostErrorText } from './level-errors.ts'
import { openLevel } from './level-open.ts'
import type { Level } from './level-open.ts'
import {
  COMMIT_MARKER,
  COMMIT_MARKER_KEY_BYTES,
  commitMarkerKey,
  readFirstTwoKeys,
  withChecksum,
} from './level-records.ts'
import { scanFilesForDamage } from './plain-read.ts'
import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'

/**
 * LevelDB does not sync its first manifest, so a power loss while it creates a store leaves one
 * that it rejects as corrupt. That store had no commit: `initialiseEmptyStore` ends with a table and a later
 * manifest. Without CURRENT and logs, LevelDB creates it again.
 */
export async function discardUnfinishedStore(directory: string): Promise<void> {
  const current = path.join(directory, 'CURRENT')
  if ((await readFile(current, 'utf8').catch(() => '')) !== 'MANIFEST-000001\n') return
  const names = await readdir(directory)
  if (names.some((name) => /\.(ldb|sst)$/.test(name))) return
  try {
    // Opening tests the lock: another process may be creating the store now.
    await (await openLevel(directory)).close()
  } catch (error) {
    if (openFailedError(directory, error).code !== 'STORE_DAMAGED') throw error
    for (const name of names) if (name.endsWith('.log')) await rm(path.join(directory, name))
    await rm(current)
  }
}

/** What is wrong with its tables. Refuses the store if LevelDB would abort the process because of them. */
export async function findStoreCorruption(directory: string): Promise<string[]> {
  const damage: string[] = []
  const unreadable = (what: string, error: unknown): never => {
    // Files of another user are not damaged. Moving them away, as for damage, would lose the map.
    const refusal = openFailedError(directory, error)
    throw refusal.code === 'DATA_DIR_UNUSABLE' ? refusal : storeDamagedError(directory, what)
  }
  const listener = (name: string, fault: string): number => damage.push(`${name}: ${fault}`)
  for await (const _bytes of scanFilesForDamage(directory, { unreadable, damaged: listener }))
    continue
  const death = damage.length === 0 ? undefined : await probeWhetherOpeningCrashes(directory)
  if (death === undefined) return damage
  throw storeDamagedError(
    directory,
    `${damage.join('; ')}; LevelDB would crash the process because of it (${death})`,
  )
}

export interface Opened {
  level: Level
  /** Number of the latest commit. */
  head: number
  /** Damage that was found when it was opened. */
  damage: string[]
}

export async function openAndDetectLostCommits(
  directory: string,
  writeBufferBytes?: number,
): Promise<Opened> {
  const { level, damage } = await openOrSalvage(directory, writeBufferBytes)
  try {
    const keys = await readFirstTwoKeys(level)
    const markers = keys.filter((key) => key[0] === COMMIT_MARKER)
    const [marker] = markers
    if (keys.length === 0 && damage.length === 0) return await initialiseEmptyStore(level)
    if (markers.length > 1) damage.push('commits are missing in the middle of its log')
    else if (marker === undefined) damage.push('the record of its latest commit is missing')
    else if (marker.length !== COMMIT_MARKER_KEY_BYTES) {
      damage.push('the record of its latest commit cannot be read')
    }
    if (marker === undefined || damage.length > 0) return { level, head: 0, damage }
    return { level, head: Number(Buffer.from(marker).readBigUInt64BE(1)), damage }
  } catch (error) {
    if (errorCodeOf(error) === 'LEVEL_CORRUPTION') {
      return { level, head: 0, damage: [...damage, innermostErrorText(error)] }
    }
    await level.close()
    throw error
  }
}

async function initialiseEmptyStore(level: Level): Promise<Opened> {
  await level.put(commitMarkerKey(0), withChecksum(commitMarkerKey(0), new Uint8Array(0)), {
    sync: true,
  })
  await level.close()
  // Opening moves the first commit marker from the log into a table. There no damage to the log can
  // remove it together with later markers.
  await level.open()
  return { level, head: 0, damage: [] }
}

async function openOrSalvage(
  directory: string,
  writeBufferBytes?: number,
): Promise<{ level: Level; damage: string[] }> {
  const reason = await detectMissingCurrentFile(directory)
  try {
    if (reason === undefined)
      return { level: await openLevel(directory, writeBufferBytes), damage: [] }
  } catch (error) {
    const refusal = openFailedError(directory, error)
    if (refusal.code !== 'STORE_DAMAGED') throw refusal
    return salvage(directory, innermostErrorText(error))
  }
  return salvage(directory, reason)
}

/** If CURRENT is missing, LevelDB begins an empty store, and removes the files that it does not know. */
async function detectMissingCurrentFile(directory: string): Promise<string | undefined> {
  const names = await readdir(directory)
  if (names.includes('CURRENT')) return undefined
  const orphan = names.find((name) => /\.(ldb|sst|log)$/.test(name))
  return orphan === undefined ? undefined : `the file CURRENT is missing, but ${orphan} exists`
}

/** LevelDB makes new lists from the tables and logs that it finds. It cannot know which records are intact and current. */
async function salvage(
  directory: string,
  reason: string,
): Promise<{ level: Level; damage: string[] }> {
  try {
    await ClassicLevel.repair(directory)
    return { level: await openLevel(directory), damage: [reason] }
  } catch (error) {
    throw storeDamagedError(
      directory,
      `${reason}, and it cannot be rebuilt: ${innermostErrorText(error)}`,
    )
  }
}

/** The program that tries whether a process survives opening a store. */
const PROGRAM = fileURLToPath(new URL('level-trial.js', import.meta.url))
/** How much of LevelDB's last message is kept. */
const TEXT_CHARACTERS_MAX = 500

/** Describes the signal that killed the process. Undefined if the process survived, or could not be started. */
function probeWhetherOpeningCrashes(directory: string): Promise<string | undefined> {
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
