/** Which daemon `hearsay` asks, and what it suggests if none answers. Nothing connects to a socket here. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

import { startHint } from '../../src/cli/output/start-hint.ts'
import { findSocket } from '../../src/config/find-socket.ts'
import { systemSocket } from '../../src/config/config.ts'
import type { Surroundings } from '../../src/config/config.ts'
import { pretendFiles, useReplacements } from '../support/replacements.ts'

describe('the hint when no daemon answers', () => {
  const replace = useReplacements()
  let home: string

  beforeEach(() => {
    home = mkdtempSync(path.join(tmpdir(), 'hs-'))
  })

  afterEach(() => rmSync(home, { recursive: true }))

  const at = (env: Record<string, string> = {}): Surroundings => ({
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

  const KEY = ' (with --network-key FILE, if it had one)'

  const hint = (socket: string, where = at()) =>
    startHint(socket, where, 'hearsayd').replace(KEY, '')

  it('goes by the socket that is found where none is named: the own one, then that of the machine', () => {
    const [own, system] = [path.join(home, 'hearsay.sock'), systemSocket(at())]
    const found = findSocket(at({ XDG_RUNTIME_DIR: home }), undefined)
    assert.deepEqual([found.path, ...found.others].sort(), [own, system].sort())
    const root = { ...at({ XDG_RUNTIME_DIR: home }), root: true }
    assert.deepEqual(findSocket(root, undefined), { path: system, others: [] })
  })

  it("is systemctl for the machine's own daemon", () => {
    const system = '/run/hearsay/hearsay.sock'
    const linux = { ...at(), platform: 'linux' }
    assert.equal(hint(system, linux), 'Start it with: systemctl start hearsayd')
    assert.match(
      hint(system, { ...linux, root: true }),
      /systemctl start hearsayd \(without systemd: hearsayd\)$/,
    )
  })

  it('is hearsayd alone where that starts this daemon', () => {
    const data = makeMap('.local/state/hearsay')
    assert.equal(hint(path.join(data, 'hearsay.sock')), 'Start it with: hearsayd')
    const env = { XDG_RUNTIME_DIR: path.join(home, 'run') }
    assert.equal(hint(path.join(home, 'run/hearsay.sock'), at(env)), 'Start it with: hearsayd')
    const other = makeMap('other')
    const set = at({ HEARSAY_DATA: other, HEARSAY_SOCKET: path.join(home, 's') })
    assert.equal(hint(path.join(home, 's'), set), 'Start it with: hearsayd')
  })

  it('reminds of the network key, where the settings here have none', () => {
    const socket = path.join(makeMap('.local/state/hearsay'), 'hearsay.sock')
    assert.equal(startHint(socket, at(), 'hearsayd'), `Start it with: hearsayd${KEY}`)
    const set = at({ HEARSAY_NETWORK_KEY: path.join(home, 'fleet.key') })
    assert.equal(startHint(socket, set, 'hearsayd'), 'Start it with: hearsayd')
  })

  it('does not guess whose map a socket has that lies apart from it', () => {
    makeMap('.local/state/hearsay')
    const socket = path.join(home, 'x.sock')
    for (const env of [{}, { HEARSAY_SOCKET: socket }]) {
      assert.match(hint(socket, at(env)), /hearsayd --data DIR --socket .*x\.sock, where DIR is/)
    }
  })

  it('names the directory of the map, and a socket that is not the usual one', () => {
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

  it('goes by the socket in a directory that is named instead', () => {
    const data = makeMap('a')
    assert.equal(hint(data), `Start it with: hearsayd --data ${data}`)
    writeFileSync(path.join(data, 'hearsay.sock'), '')
    assert.equal(hint(data), `The socket in it is ${data}/hearsay.sock`)
  })

  it('begins no map beside one that exists', () => {
    const socket = path.join(home, 'dta/hearsay.sock')
    assert.equal(hint(socket), `Start one, with a new map: hearsayd --data ${path.dirname(socket)}`)
    const data = makeMap('data')
    assert.equal(
      hint(socket),
      `There is no map in ${home}/dta. Did you mean --socket ${data}/hearsay.sock?`,
    )
    assert.match(hint(path.join(home, 'x.sock')), /hearsayd --data DIR --socket .*x\.sock, where/)
  })

  it('is systemctl if only the machine has a map, and only on Linux', () => {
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

  it('prefers the map beside the socket to a new one in the settings', () => {
    const data = makeMap('a')
    const socket = path.join(data, 'hearsay.sock')
    writeFileSync(socket, '')
    const set = at({ HEARSAY_DATA: path.join(home, 'empty'), HEARSAY_SOCKET: socket })
    assert.equal(hint(socket, set), `Start it with: hearsayd --data ${data}`)
  })
})
