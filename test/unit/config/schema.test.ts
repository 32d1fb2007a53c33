/** The edges of what each setting accepts. */
import assert from 'node:assert/strict'

import { resolveConfig } from '../../../src/config/resolve.ts'
import { formatFoundValue } from '../../../src/config/schema.ts'

const at = { env: {}, root: false, home: '/home/ann', hostname: 'a', platform: 'linux' }

function resolve(settings: Record<string, unknown>) {
  const flags = Object.entries(settings).map(([by, value]) => ({ path: by.split('.'), value, by }))
  return resolveConfig({ at, flags, file: '', cwd: '/here' })
}

describe('the setting', () => {
  const ranges: [setting: string, below: string, min: string, max: string, above: string][] = [
    ['repair.interval', '99ms', '100ms', '1h', '61m'],
    ['repair.gapDelay', '9ms', '10ms', '1m', '61s'],
    ['repair.windowBytes', '63KiB', '64KiB', '16MiB', '17MiB'],
    ['repair.bytesPerSecond', '63KiB', '64KiB', '1GiB', '1025MiB'],
    ['gossip.heartbeat', '99ms', '100ms', '1m', '61s'],
    ['limits.inboxBytes', '16MiB', '17MiB', '1GiB', '1025MiB'],
    ['limits.memory', '63MiB', '64MiB', '16384GiB', '16385GiB'],
    ['expiry.purgeInterval', '99ms', '100ms', '1d', '25h'],
  ]
  for (const [setting, below, min, max, above] of ranges) {
    it(`"${setting}" ranges from ${min} to ${max}`, () => {
      for (const value of [min, max]) assert.doesNotThrow(() => resolve({ [setting]: value }))
      for (const value of [below, above]) {
        assert.throws(
          () => resolve({ [setting]: value }),
          new RegExp(`from ${min} to ${max}, found ${value}$`),
        )
      }
    })
  }

  const refused: [setting: string, value: string, message: RegExp][] = [
    ['limits.siblings', '0x10', /an integer from 1 to 64, found 0x10$/],
    ['data', '', /expected a path, found ""$/],
    ['data', 'a\0b', /expected a path, found "a\\u0000b"$/],
    ['allow', 'db1', /expected a peer id .*, found db1$/],
    ['socket.mode', '511', /found 511; did you mean 0777,/],
    ['socket.mode', '0400', /found 0400$/],
    ['socket.mode', '100', /found 100$/],
  ]
  for (const [setting, value, message] of refused) {
    it(`"${setting}" rejects the invalid value ${JSON.stringify(value)}`, () => {
      assert.throws(() => resolve({ [setting]: value }), { message })
    })
  }

  it('"socket.group" may be a number, as YAML reads it without quotes', () => {
    assert.equal(resolve({ 'socket.group': 1000 }).socket.group, '1000')
    assert.equal(resolve({ 'socket.group': 'staff' }).socket.group, 'staff')
    for (const wrong of [-1, 1.5, 'a b']) {
      assert.throws(() => resolve({ 'socket.group': wrong }), /the name or number of a group/)
    }
  })

  it('"data" expands "~" to the home directory', () =>
    assert.equal(resolve({ data: '~' }).data, '/home/ann'))

  it('"redis.socket" accepts any path, or off, which some YAML writers emit as false', () => {
    const sockets = ['r', 'r ', 'off', false].map(
      (value) => resolve({ 'redis.socket': value }).redis?.socket,
    )
    assert.deepEqual(sockets, ['/here/r', '/here/r ', 'off', 'off'])
  })

  it('"limits.writeQueueBytes" may be as small as the largest value', () => {
    const { limits } = resolve({ 'limits.writeQueueBytes': '16MiB' })
    assert.equal(limits.writeQueueBytes, limits.valueBytes)
  })
})

describe('a config error message', () => {
  it('truncates a value to 60 characters', () => {
    const most = 'x'.repeat(60)
    assert.deepEqual([most, `${most}x`].map(formatFoundValue), [most, `${most}…`])
  })

  it('says how many more problems there are after the first', () => {
    assert.throws(() => resolve({ first: 'x', adopt: 'x' }), /\(and 1 more problem\)$/)
  })
})
