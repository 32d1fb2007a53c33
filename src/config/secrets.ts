/**
 * Secrets stay out of messages, because these end in logs. People give the secret where the path of its file is meant, or the
 * key file where the settings are.
 */
import { HearsayError } from '../errors.ts'

/** A secret of a key file, or a large piece of one. */
const SECRET = /[0-9a-f]{16,}/gi
const TICKET = /hearsay\d+-[\w-]{40,}/g

/** Runs `task`; what it throws shows no secret. */
export function withSecretsMaskedInErrors<T>(task: () => T): T {
  try {
    return task()
  } catch (error) {
    if (!(error instanceof HearsayError)) throw error
    throw new HearsayError(error.code, maskSecrets(error.message), { cause: error })
  }
}

export function maskSecrets(text: string): string {
  return maskTickets(text).replaceAll(SECRET, '…')
}

export function maskTickets(text: string): string {
  return text.replaceAll(TICKET, '…')
}

export function containsSecret(text: string): boolean {
  return text.search(SECRET) !== -1
}
