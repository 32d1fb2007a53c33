/**
 * Translates errors of LevelDB into a `HearsayError`.
 *
 * LevelDB has codes only for corruption and for its lock. Everything else is an "IO error", and the reason is only in its
 * text, as the operating system words it. A text that is not known here becomes STORE_FAILED, with the text in it.
 */
import { HearsayError } from '../errors.ts'
import { permissionErrorAdvice } from './durable-files.ts'

const FULL = /no space left|quota exceeded|file too large/i
const UNUSABLE =
  /permission denied|operation not permitted|read-only file system|not a directory|too many open files/i
const NO_LOCKS = /no locks available|function not implemented|not supported/i
/** A file that the lists of the store name, and that is missing or too short. */
const DAMAGED = /no such file|invalid argument|does not exist/i

interface Reason {
  code: string
  text: string
}

/** The innermost error, which LevelDB itself made. */
function innermostError(error: unknown): Reason {
  let code = ''
  let text = String(error)
  for (let at = error; at instanceof Error; at = at.cause) {
    code = 'code' in at && typeof at.code === 'string' ? at.code : code
    text = at.message
  }
  return { code, text }
}

export function storeDamagedError(directory: string, what: string, cause?: unknown): HearsayError {
  return new HearsayError(
    'STORE_DAMAGED',
    `the store in ${directory} is damaged: ${what}. Move ${directory} away (keep it) or restore it from a backup, and ` +
      `start again: a daemon without a store copies the map from its peers`,
    { cause },
  )
}

export function openFailedError(directory: string, error: unknown): HearsayError {
  const { code, text } = innermostError(error)
  if (code === 'LEVEL_CORRUPTION') return storeDamagedError(directory, text, error)
  if (code === 'LEVEL_LOCKED' && NO_LOCKS.test(text)) {
    return new HearsayError(
      'DATA_DIR_UNUSABLE',
      `${directory} is on a file system without file locks (${text}); choose a data directory on a local disk`,
      { cause: error },
    )
  }
  if (code === 'LEVEL_LOCKED') return storeLockedError(directory, 'another process', error)
  if (FULL.test(text)) {
    return new HearsayError(
      'STORE_FAILED',
      `the store in ${directory} cannot be opened, because the disk is full (${text}); free some space`,
      { cause: error },
    )
  }
  if (UNUSABLE.test(text)) {
    const refused = /permission denied|not permitted/i.test(text)
    const advice = refused
      ? permissionErrorAdvice()
      : 'Check its path, the file system and the limits'
    return new HearsayError(
      'DATA_DIR_UNUSABLE',
      `the store in ${directory} cannot be opened: ${text}. ${advice}`,
      { cause: error },
    )
  }
  if (DAMAGED.test(text)) return storeDamagedError(directory, text, error)
  return new HearsayError(
    'STORE_FAILED',
    `the store in ${directory} cannot be opened: ${text}; check the disk`,
    { cause: error },
  )
}

export function storeLockedError(directory: string, holder: string, cause?: unknown): HearsayError {
  return new HearsayError(
    'DATA_DIR_LOCKED',
    `${directory} is in use by ${holder}. Stop that process first, or choose another data directory`,
    { cause },
  )
}

/** The text of LevelDB itself. */
export function innermostErrorText(error: unknown): string {
  return innermostError(error).text
}

/** Whether this error, or its cause, says that the disk has no room. */
export function isDiskFullError(error: unknown): boolean {
  return FULL.test(innermostErrorText(error))
}

export function commitFailedError(directory: string, error: unknown): HearsayError {
  const { text } = innermostError(error)
  const advice = FULL.test(text)
    ? 'the disk is full: free some space'
    : 'check the disk and the kernel log'
  return new HearsayError(
    'STORE_FAILED',
    `a write to the store in ${directory} failed: ${text}; ${advice}`,
    { cause: error },
  )
}

export function storeFailedError(directory: string, failure: HearsayError): HearsayError {
  return new HearsayError(
    'STORE_FAILED',
    `the store in ${directory} accepts no writes after a failed one, and must be opened again`,
    { cause: failure },
  )
}

export function readerInterruptedError(directory: string): HearsayError {
  return new HearsayError(
    'STORE_FAILED',
    `the reading of the store in ${directory} was ended, because the disk has no space to keep its old state beside the new writes: free some space, or try again while less is written`,
  )
}

export function storeClosedError(directory: string): HearsayError {
  return new HearsayError(
    'STORE_FAILED',
    `the store in ${directory} is closed; open it again to use it`,
  )
}
