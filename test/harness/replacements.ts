/** Replaces a part of Node, or one answer of a daemon, for the length of one test. */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

export type Replace = <T extends object>(owner: T, name: keyof T, value: unknown) => void

/** The same, and the compiler checks the value. */
export type ReplaceTyped = <T extends object, K extends keyof T>(
  owner: T,
  name: K,
  value: T[K],
) => void

export function replacements(): { replace: Replace; restore: () => void } {
  const undo: (() => void)[] = []
  return {
    replace(owner, name, value) {
      const before = Object.getOwnPropertyDescriptor(owner, name)
      undo.unshift(() => {
        if (before === undefined) Reflect.deleteProperty(owner, name)
        else Object.defineProperty(owner, name, before)
      })
      Object.defineProperty(owner, name, { value, configurable: true, writable: true })
      syncBuiltinESMExports()
    },
    restore() {
      for (const step of undo.splice(0)) step()
      syncBuiltinESMExports()
    },
  }
}

/** For a suite: everything is restored after each test. */
export function useReplacements(): Replace {
  const { replace, restore } = replacements()
  afterEach(restore)
  return replace
}

/** Says whether paths of the system exist, because a test must not create or remove them. */
export function pretendFiles(replace: Replace, files: Record<string, boolean>): void {
  const { existsSync } = fs
  replace(fs, 'existsSync', (file: string) => files[file] ?? existsSync(file))
}
