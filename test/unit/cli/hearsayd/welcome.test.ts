/** The welcome text on a terminal suggests the next step towards adding other machines. */
import assert from 'node:assert/strict'
import { stripVTControlCharacters } from 'node:util'

import { welcomeText } from '../../../../src/cli/hearsayd/welcome.ts'
import { defaultConfig } from '../../../../src/config/config.ts'
import { pretendFiles, useReplacements } from '../../../harness/replacements.ts'
import { status } from '../../../harness/status-fixture.ts'

const LOOPBACK = '/ip4/127.0.0.1/tcp/4001/p2p/12D3KooWSelf'
const LAN = '/ip4/10.0.0.7/tcp/4001/p2p/12D3KooWSelf'
const local = { ...status, addresses: [LOOPBACK], cluster: { id: status.cluster.id, local: true } }

describe('the welcome text of a daemon', () => {
  const replace = useReplacements()

  it('without a network key shows how to restart with a key and the same arguments', () => {
    const typed = ['--data', 'my data', '--listen', '/ip4/127.0.0.1/tcp/4001', '--name=a']
    const text = welcomeText(defaultConfig('/tmp/x'), local, typed)
    assert.match(
      text,
      /first machine of a fleet.*\n\n {2}\S*hearsayd --data 'my data' --name=a --init\n/,
    )
  })

  it('suggests --listen if the daemon has a network key but listens only on loopback', () => {
    const config = { ...defaultConfig('/tmp/x'), networkKey: '/etc/fleet.key' }
    const text = welcomeText(config, { ...status, addresses: [LOOPBACK] }, ['--network-key', 'f'])
    assert.match(text, /cannot reach this daemon: it listens on \/ip4\/127\.0\.0\.1\/tcp\/0\. /)
    assert.match(text, /hearsayd --network-key f --listen \/ip4\/0\.0\.0\.0\/tcp\/4001\n/)
  })

  it('shows the command for another machine if the daemon is reachable', () => {
    const config = { ...defaultConfig('/tmp/x'), networkKey: '/etc/hearsay/fleet.key' }
    const text = welcomeText(config, { ...status, addresses: [LOOPBACK, LAN] }, [])
    assert.match(text, /On another machine, with a copy of \/etc\/hearsay\/fleet\.key:\n/)
    const command = `  hearsayd --network-key fleet.key --listen /ip4/0.0.0.0/tcp/4001 --bootstrap ${LAN}\n`
    assert.ok(text.includes(command), text)
  })

  it("shows the daemon's paths, and commands for another terminal", () => {
    replace(process, 'argv', ['node', '/usr/bin/hearsayd'])
    replace(process, 'env', { PATH: '/usr/bin', HEARSAY_DATA: '/srv/x' })
    const config = { ...defaultConfig('/srv/x'), networkKey: '/etc/fleet.key' }
    const text = welcomeText(config, { ...status, addresses: [LOOPBACK, LAN] })
    assert.equal(
      stripVTControlCharacters(text).split('\nOn another machine')[0],
      `
hearsayd 1.2.3 runs as edge-7

  data     /srv/x
  socket   /srv/x/hearsay.sock
  address  ${LOOPBACK}
           ${LAN}
  cluster  ${status.cluster.id}

In another terminal:

  write         hearsay --socket /srv/x/hearsay.sock put greeting hello
  look          hearsay --socket /srv/x/hearsay.sock status
  a second one  hearsayd --data /srv/x-2 --network-key /etc/fleet.key --bootstrap ${LOOPBACK}
  stop          Ctrl-C
`,
    )
  })

  it('omits --socket from its example commands if the socket has the default path', () => {
    const config = defaultConfig()
    pretendFiles(replace, { [config.socket.path]: true })
    const text = welcomeText(config, local, [])
    assert.match(text, /hearsay'? put greeting hello\n/)
    assert.match(text, /cluster {2}local: no network key/)
  })
})
