/** The ready profiles: each can be loaded, and says for each setting why it is not the default. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'

import { defaultConfig } from '../../../src/config/config.ts'
import type { HostEnvironment } from '../../../src/config/config.ts'
import { resolveConfig } from '../../../src/config/resolve.ts'

const user: HostEnvironment = {
  env: {},
  root: false,
  home: '/home/ann',
  hostname: 'edge-7',
  platform: 'linux',
}

/** The paths of the settings that differ between two trees. */
function differing(one: unknown, other: unknown, at: string[] = []): string[] {
  if (!isSection(one) || !isSection(other)) {
    return JSON.stringify(one) === JSON.stringify(other) ? [] : [at.join('.')]
  }
  const keys = [...new Set([...Object.keys(one), ...Object.keys(other)])]
  return keys.flatMap((key) => differing(one[key], other[key], [...at, key]))
}

function isSection(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Every setting in a file, with the comment directly above it. */
function stated(file: string): { knob: string; reason: string }[] {
  const lines = readFileSync(file, 'utf8').split('\n')
  const found: { knob: string; reason: string }[] = []
  let section = ''
  lines.forEach((line, i) => {
    const [, indent = '', key] = /^( *)([A-Za-z]+):/.exec(line) ?? []
    if (key === undefined) return
    if (indent === '') section = key
    // A section, not a list.
    if (line.endsWith(':') && !/^ +- /.test(lines[i + 1] ?? '')) return
    let reason = ''
    for (let above = i - 1; /^ *# ?/.test(lines[above] ?? ''); above--) {
      reason = `${lines[above]!.replace(/^ *# ?/, '')} ${reason}`
    }
    found.push({ knob: indent === '' ? key : `${section}.${key}`, reason: reason.trim() })
  })
  return found
}

describe('the config profile', () => {
  for (const name of ['one-machine', 'lan', 'wan', 'metered']) {
    const file = `config/${name}.yaml`

    describe(file, () => {
      const config = resolveConfig({ file, at: user })
      const settings = stated(file)

      it('loads, and has exactly the settings that differ from the defaults', () => {
        assert.deepEqual(
          differing(config, defaultConfig(undefined, user)).sort(),
          settings.map(({ knob }) => knob).sort(),
        )
      })

      it('gives the reason for each setting directly above it', () => {
        for (const { knob, reason } of settings) {
          assert.ok(reason.split(' ').length >= 6, `${knob}: "${reason}"`)
        }
      })

      it('has each setting on a line of its own', () => {
        const leaves = (tree: unknown): number =>
          isSection(tree) ? Object.values(tree).reduce((n: number, one) => n + leaves(one), 0) : 1
        assert.equal(leaves(parse(readFileSync(file, 'utf8'))), settings.length)
      })

      it('keeps its anti-entropy timers in order: repair.gapDelay < repair.pullDelay < repair.interval', () => {
        const { gapDelay, pullDelay, interval, sessionTimeout } = config.repair
        assert.ok(gapDelay < pullDelay && pullDelay < interval && interval < sessionTimeout)
      })
    })
  }
})
