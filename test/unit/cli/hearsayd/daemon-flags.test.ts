/** Each flag of `hearsayd` changes the configuration that the daemon gets. */
import assert from 'node:assert/strict'
import { daemonCommand, resolveSettings } from '../../../../src/cli/hearsayd/daemon-flags.ts'
import type { Flags } from '../../../../src/cli/hearsayd/daemon-flags.ts'

const VALUES: Record<string, string[]> = {
  '--data': ['/flags'],
  '--socket': ['/flags/socket'],
  '--redis-socket': ['/flags/redis'],
  '--listen': ['/ip4/127.0.0.1/tcp/7'],
  '--bootstrap': ['/ip4/127.0.0.1/tcp/8'],
  '--network-key': ['/flags/key'],
  '--init': [],
  '--adopt': [],
  '--name': ['flagged'],
  '--first': [],
  '--bootstrap-expect': ['777'],
  '--join': ['a-ticket'],
  '--join-file': ['/flags/ticket'],
  '--log-level': ['trace'],
}

/** These are no settings. */
const OTHERS = ['--config', '--service', '--version', '--help']

describe('the hearsayd flag', () => {
  const config = (...args: string[]): string =>
    JSON.stringify(
      resolveSettings(daemonCommand().parse(args, { from: 'user' }).opts<Flags>()).config,
    )

  for (const { long } of daemonCommand().options) {
    if (long === undefined || OTHERS.includes(long)) continue
    it(`${long} overrides the default value of its setting`, () => {
      const value = VALUES[long]
      assert.ok(value, 'this test has no value for it')
      const changed = config(long, ...value)
      assert.notEqual(changed, config())
      for (const one of value)
        assert.ok(changed.includes(one), `${one} is not in the configuration`)
    })
  }

  it('--listen may be repeated', () => {
    assert.match(config('--listen', '127.0.0.1:7', '--listen', '127.0.0.1:8'), /tcp\/7",".*tcp\/8"/)
  })

  it('--config fails if the file does not exist', () => {
    assert.throws(() => config('--config', 'absent.yaml'), {
      message: /^absent\.yaml: no such file/,
    })
  })
})
