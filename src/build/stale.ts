/**
 * Removes old output of the compiler. The compiler keeps the output of source files that were moved or deleted, so an old
 * test would still run next to the new one.
 */
import { existsSync, readdirSync, rmSync } from 'node:fs'
import path from 'node:path'

const OUTPUT = /\.(js|js\.map|d\.ts)$/

/** Removes from `dist` every file that has no source file any more. */
export function removeStaleOutputs(project: string, dist: string): void {
  // The image of a container is built without tests and examples.
  const folders = ['src', 'test', 'docs'].filter((folder) => existsSync(path.join(dist, folder)))
  for (const folder of folders) {
    const compiled = readdirSync(path.join(dist, folder), { recursive: true, encoding: 'utf8' })
    for (const file of compiled.filter((name) => OUTPUT.test(name))) {
      const source = path.join(project, folder, file.replace(OUTPUT, '.ts'))
      if (!existsSync(source)) rmSync(path.join(dist, folder, file))
    }
  }
}
