/** Settings in the environment: what is read, what is reported, and what is ignored. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

import { resolveConfig } from '../../../src/config/resolve.ts'
import { environmentWarnings } from '../../../src/config/variables.ts'

describe('environment variables:', () => {
  let dir: string
  before(() => (dir = mkdtempSync(path.join(tmpdir(), 'hs-variables-'))))
  after(() => rmSync(dir, { recursive: true }))

  const resolve = (env: Record<string, string>) =>
    resolveConfig({
      cwd: dir,
      at: { env, root: false, home: '/home/ann', hostname: 'edge-7', platform: 'linux' },
    })

  it('a misspelt variable is reported with a suggestion', () => {
    const meant = {
      HEARSAY_NETWORKKEY: 'HEARSAY_NETWORK_KEY',
      HEARSAY_NETWORK_KEY_FILE: 'HEARSAY_NETWORK_KEY',
      HEARSAY_SOCKET_PATH: 'HEARSAY_SOCKET',
      HEARSAY_DATA_DIR: 'HEARSAY_DATA',
      HEARSAY_CONFG: 'HEARSAY_CONFIG',
      HEARSAYD_DATA: 'HEARSAY_DATA',
      hearsay_listen: 'HEARSAY_LISTEN',
      HEARSAY_REPAIR_INTERVALL: 'HEARSAY_REPAIR_INTERVAL',
      HEARSAY_LIMITS_VALUEBYTES: 'HEARSAY_LIMITS_VALUE_BYTES',
    }
    for (const [name, variable] of Object.entries(meant)) {
      assert.deepEqual(environmentWarnings({ [name]: 'x' }), [
        `the variable ${name} is not a setting, and has no effect; did you mean ${variable}?`,
      ])
      resolve({ [name]: 'x' })
    }
  })

  it('variables of container platforms and other programs are ignored', () => {
    const others = [
      'HEARSAY_PORT',
      'HEARSAY_PORT_4001_TCP',
      'HEARSAY_PORT_4001_TCP_ADDR',
      'HEARSAY_SERVICE_HOST',
      'HEARSAY_SERVICE_PORT',
      'HEARSAY_SERVICE_PORT_GOSSIP',
      'HEARSAY_DATA_SERVICE_HOST',
      'HEARSAY_VERSION',
      'HEARSAY_IMAGE',
      'HEARSAY_HOME',
      'HEARSAY_USER',
      'OTHER_DATA',
    ]
    const env = Object.fromEntries(others.map((name) => [name, 'tcp://10.0.0.1:80']))
    assert.deepEqual(environmentWarnings(env), [])
    assert.deepEqual(environmentWarnings({ HEARSAY_DATA: '/srv/x', HEARSAY_NETWORKKEY: '' }), [])
  })

  it('surrounding quotes and whitespace are stripped from a value, unless it is a path', () => {
    const config = resolve({
      HEARSAY_REPAIR_INTERVAL: '"7s"',
      HEARSAY_REPAIR_JITTER: '0.1\r',
      HEARSAY_FIRST: "'true'",
      HEARSAY_NAME: '\u00a0db1 ',
      HEARSAY_LISTEN: '"/ip4/127.0.0.1/tcp/1,/ip4/127.0.0.1/tcp/2"\r\n',
    })
    assert.equal(config.repair.interval, 7000)
    assert.equal(config.repair.jitter, 0.1)
    assert.equal(config.first, true)
    assert.equal(config.name, 'db1')
    assert.equal(config.listen.length, 2)
  })

  it('a path with surrounding quotes or whitespace is rejected, unless it exists', () => {
    const found: [value: string, message: RegExp][] = [
      ['"d"', /^HEARSAY_DATA: expected a path, found "d"; the quotation marks/],
      ['d\r', /^HEARSAY_DATA: expected a path, found "d\\r"; it ends with a newline/],
      ['d ', /^HEARSAY_DATA: expected a path, found "d "; there is a space/],
      ['d\u00a0', /^HEARSAY_DATA: .*; there is a space/],
    ]
    for (const [value, message] of found) {
      assert.throws(() => resolve({ HEARSAY_DATA: value }), { code: 'BAD_CONFIG', message })
      mkdirSync(path.join(dir, value))
      assert.equal(resolve({ HEARSAY_DATA: value }).data, path.join(dir, value))
      assert.equal(environmentWarnings({ HEARSAY_DATA: value }).length, 1)
    }
  })

  it('a socket path with trailing whitespace is kept, but causes a warning', () => {
    assert.equal(resolve({ HEARSAY_SOCKET: '/run/x\r' }).socket.path, '/run/x\r')
    assert.match(environmentWarnings({ HEARSAY_SOCKET: '/run/x\r' }).join(), /SOCKET is "\/run\/x/)
  })

  it('no warning is given for a variable without the HEARSAY_ prefix, or for a quoted HEARSAY_NAME', () => {
    assert.deepEqual(environmentWarnings({ DATA: '/srv/x', HEARSAY_NAME: '"db1"' }), [])
  })
})
