/** Flags that take a version token. */
import { HearsayError } from '../../errors.ts'

/** Throws BAD_TOKEN. Only the daemon can check whether the token belongs to this key. */
export function parseToken(flag: string, text: string): string {
  if (/^[\w-]+$/.test(text)) return text
  const message = `${flag}: expected a token, as "put --json" and "get --all" print it, found ${JSON.stringify(text)}`
  throw new HearsayError('BAD_TOKEN', message)
}

/** If the daemon refuses the token, the message names its flag. */
export async function namingFlag<T>(flag: string, answer: Promise<T>): Promise<T> {
  try {
    return await answer
  } catch (error) {
    if (!(error instanceof HearsayError) || error.code !== 'BAD_TOKEN') throw error
    throw new HearsayError('BAD_TOKEN', `${flag}: ${error.message}`, { cause: error })
  }
}
