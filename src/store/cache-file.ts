/** A JSON file that a daemon can do without, because its peers send the contents again. */
import { readFile, rename } from 'node:fs/promises'
import type * as z from 'zod'
import type { Log } from '../log.ts'
import { codeOf } from './durable-files.ts'

/** Undefined if the file is missing. One that cannot be used is moved aside, with a warning that calls it `name`. */
export async function readCacheFile<T>(
  file: string,
  schema: z.ZodType<T>,
  name: string,
  log: Log,
): Promise<T | undefined> {
  let why = 'unreadable'
  try {
    const text = await readFile(file, 'utf8')
    why = 'damaged'
    return schema.parse(JSON.parse(text))
  } catch (err) {
    if (codeOf(err) === 'ENOENT') return undefined
    const aside = `${file}.${why}`
    log.warn(
      { file, aside, err },
      `${name} is ${why}: it was moved aside, and a new one is started`,
    )
    await rename(file, aside).catch(() => undefined)
    return undefined
  }
}
