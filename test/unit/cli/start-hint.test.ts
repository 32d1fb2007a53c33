/**
 * Which socket `hearsay` uses, and what it suggests if no daemon answers. No test connects to a
 * socket.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

import { formatHowToStartDaemon } from '../../../src/cli/output/start-hint.ts'
import { findSocket } from '../../../src/config/find-socket.ts'
import { systemSocket } from '../../../src/config/config.ts'
import type { HostEnvironment } from '../../../src/config/config.ts'
import { pretendFiles, useReplacements } from '../../harness/replacements.ts'

describe('if no daemon is running, the CLI', () => {
  const replace = useReplacements()
  let home: string

  beforeEach(() => {
    home = mkdtempSync(path.join(tmpdir(), 'hs-'))
  })

  afterEach(() => rmSync(home, { recursive: true }))

  const at = (env: Record<string, string> = {}): HostEnvironment => ({
    env,
    root: false,
    home,
    hostname: 'here',
    // Without systemd, nothing depends on the machine that runs the tests.
    platform: 'darwin',
  })

  function makeMap(...names: string[]): string {
    const dir = path.join(home, ...names)
    mkdirSync(dir, { recursive: true })
    writeFileSync(path.join(dir, 'format'), 'hearsay-data 1\n')
    return dir
  }

  const KEY = ' (with the flags that it had, such as --listen and --network-key)'

  const hint = (socket: string, where = at()) =>
    formatHowToStartDaemon(socket, where, 'hearsayd').replace(KEY, '')

  it('looks for both the user and the system socket, but as root only for the system socket', () => {
    const [own, system] = [path.join(home, 'hearsay.sock'), systemSocket(at())]
    const found = findSocket(at({ XDG_RUNTIME_DIR: home }), undefined)
    assert.deepEqual([found.path, ...found.others].sort(), [own, system].sort())
    const root = { ...at({ XDG_RUNTIME_DIR: home }), root: true }
    assert.deepEqual(findSocket(root, undefined), { path: system, others: [] })
  })

  it('suggests systemctl for the system socket', () => {
    const system = '/run/hearsay/hearsay.sock'
    const linux = { ...at(), platform: 'linux' }
    assert.equal(hint(system, linux), 'Start it with: systemctl start hearsayd')
    assert.match(
      hint(system, { ...linux, root: true }),
      /systemctl start hearsayd \(without systemd: hearsayd\)$/,
    )
  })

  it('suggests a plain "hearsayd" when no flags are needed', () => {
    const data = makeMap('.local/state/hearsay')
    assert.equal(hint(path.join(data, 'hearsay.sock')), 'Start it with: hearsayd')
    const env = { XDG_RUNTIME_DIR: path.join(home, 'run') }
    assert.equal(hint(path.join(home, 'run/hearsay.sock'), at(env)), 'Start it with: hearsayd')
    const other = makeMap('other')
    const set = at({ HEARSAY_DATA: other, HEARSAY_SOCKET: path.join(home, 's') })
    assert.equal(hint(path.join(home, 's'), set), 'Start it with: hearsayd')
  })

  it('mentions --network-key unless a network key is configured', () => {
    const socket = path.join(makeMap('.local/state/hearsay'), 'hearsay.sock')
    assert.equal(formatHowToStartDaemon(socket, at(), 'hearsayd'), `Start it with: hearsayd${KEY}`)
    const set = at({ HEARSAY_NETWORK_KEY: path.join(home, 'fleet.key') })
    assert.equal(formatHowToStartDaemon(socket, set, 'hearsayd'), 'Start it with: hearsayd')
  })

  it('does not guess the data directory of a socket that lies outside of it', () => {
    makeMap('.local/state/hearsay')
    const socket = path.join(home, 'x.sock')
    for (const env of [{}, { HEARSAY_SOCKET: socket }]) {
      assert.match(hint(socket, at(env)), /hearsayd --data DIR --socket .*x\.sock, where DIR is/)
    }
  })

  it('suggests "hearsayd --data", and adds --socket for a non-default socket', () => {
    const data = makeMap('my map')
    assert.equal(hint(path.join(data, 'hearsay.sock')), `Start it with: hearsayd --data '${data}'`)
    const socket = path.join(makeMap('b'), 'x.sock')
    assert.equal(
      hint(socket),
      `Start it with: hearsayd --data ${path.dirname(socket)} --socket ${socket}`,
    )
    // The settings of this shell are for another daemon.
    const set = at({ HEARSAY_SOCKET: path.join(home, 's') })
    const usual = path.join(data, 'hearsay.sock')
    assert.equal(hint(usual, set), `Start it with: hearsayd --data '${data}' --socket '${usual}'`)
  })

  it('recognises a data directory that was passed instead of a socket', () => {
    const data = makeMap('a')
    assert.equal(hint(data), `Start it with: hearsayd --data ${data}`)
    writeFileSync(path.join(data, 'hearsay.sock'), '')
    assert.equal(hint(data), `The socket in it is ${data}/hearsay.sock`)
  })

  it('suggests a neighbouring data directory when the given directory has no data', () => {
    const socket = path.join(home, 'dta/hearsay.sock')
    assert.equal(hint(socket), `Start one, with a new map: hearsayd --data ${path.dirname(socket)}`)
    const data = makeMap('data')
    assert.equal(
      hint(socket),
      `There is no map in ${home}/dta. Did you mean --socket ${data}/hearsay.sock?`,
    )
    assert.match(hint(path.join(home, 'x.sock')), /hearsayd --data DIR --socket .*x\.sock, where/)
  })

  it('suggests systemctl on Linux when only the system data directory exists', () => {
    const data = path.join(home, '.local/state/hearsay')
    const socket = path.join(data, 'hearsay.sock')
    const linux = { ...at(), platform: 'linux' }
    const anew = `Start one, with a new map in ${data}: hearsayd`
    pretendFiles(replace, { '/var/lib/hearsay': false })
    assert.equal(hint(socket, linux), anew)
    pretendFiles(replace, { '/var/lib/hearsay': true })
    assert.equal(hint(socket, linux), 'Start it with: systemctl start hearsayd')
    assert.equal(hint(socket), anew)
    assert.doesNotMatch(hint(systemSocket(at())), /systemctl/)
  })

  it("suggests the socket's directory for --data when HEARSAY_DATA holds no data", () => {
    const data = makeMap('a')
    const socket = path.join(data, 'hearsay.sock')
    writeFileSync(socket, '')
    const set = at({ HEARSAY_DATA: path.join(home, 'empty'), HEARSAY_SOCKET: socket })
    assert.equal(hint(socket, set), `Start it with: hearsayd --data ${data}`)
  })
})
