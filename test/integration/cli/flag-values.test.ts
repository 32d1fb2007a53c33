/** An empty variable without quotes must not make an option take the next flag as its value. */
import assert from 'node:assert/strict'
import type { Command } from 'commander'
import { daemonCommand } from '../../../src/cli/hearsayd/daemon-flags.ts'
import { rejectFlagsAsValues } from '../../../src/cli/options/flag-values.ts'
import { program } from '../../../src/cli/program.ts'
import { utf8 } from '../../harness/control.ts'
import { describeOneMap } from '../../harness/each-map.ts'
import { useFileCommands } from '../../harness/file-commands.ts'

/** Each command, after its ancestors. */
function chainsOf(command: Command): Command[][] {
  return [[command], ...command.commands.flatMap(chainsOf).map((chain) => [command].concat(chain))]
}

describeOneMap('a flag in place of an option value', (served) => {
  const { hearsay, map } = useFileCommands(served)

  for (const root of [program(), daemonCommand()]) {
    it(`is a usage error in every ${root.name()} command`, () => {
      for (const chain of chainsOf(root)) {
        chain.at(-1)!.error = (message) => {
          throw new Error(message)
        }
        const names = chain.slice(1).map((command) => command.name())
        const options = chain.flatMap((command) => command.options)
        const flags = [...options.flatMap(({ long, short }) => [long, short]), '--help', '-h']
        for (const { long } of options.filter(({ required }) => required)) {
          for (const flag of flags.filter((one) => one !== undefined)) {
            const line = [...names, long!, flag]
            assert.throws(() => rejectFlagsAsValues(root, line), /needs a value/, line.join(' '))
            rejectFlagsAsValues(root, [...names, `${long}=${flag}`])
          }
          for (const value of ['-1', '-inf', '-', '--no-such-flag'])
            rejectFlagsAsValues(root, [...names, long!, value])
        }
      }
    })
  }

  for (const line of [
    'del --from --dry-run',
    'rm --from -h',
    'del --from --before=b',
    'del --from --json --dry-run',
    '--token-file --dry-run del --prefix k',
    'import ~/file.json --prefix --dry-run',
  ]) {
    it(`makes "${line}" fail and change nothing`, async () => {
      await served.map.put(utf8('k'), utf8('1'))
      const { code, err } = await hearsay(line)
      assert.match(
        err,
        /^hearsay: --[a-z-]+ needs a value, but the flag .*\nusage: hearsay (del|import)/,
      )
      assert.deepEqual([code, map()], [2, { k: '1' }])
    })
  }

  it('is taken literally in the form --option=VALUE, and after "--"', async () => {
    await hearsay('put -- --ttl --json')
    await hearsay('put -- --dry-run 1')
    assert.equal((await hearsay('del --prefix=--dry-run')).code, 0)
    assert.deepEqual(map(), { '--ttl': '--json' })
  })
})
