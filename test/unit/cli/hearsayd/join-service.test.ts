/** `hearsayd --join TICKET --service`, with scripts in place of systemd's programs. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

import { joinFleetViaSystemd } from '../../../../src/cli/hearsayd/join-service.ts'
import type { ServiceJoin } from '../../../../src/cli/hearsayd/join-service.ts'
import { formatTicket } from '../../../../src/roster/tickets/ticket.ts'

const ticket = formatTicket({
  id: '0'.repeat(16),
  secret: '0'.repeat(64),
  cluster: '0'.repeat(32),
  admin: '0'.repeat(16),
  peer: '12D3KooWEG6WPEnFL4Mgu44Kw7rPg2Te3bmgFq6zGhkv8DJfr8CD',
  addresses: ['/ip4/127.0.0.1/tcp/1'],
})

/** Logs each change, and whether the unit would get the ticket at that moment. */
const SYSTEMCTL = `#!/bin/sh
PATH=/usr/bin:/bin
case "$*" in *LoadState*) echo "$LOADED"; exit;; *ActiveState*) echo "$ACTIVE"; exit;; daemon-reload) exit;; esac
file=$(sed -n 's/^EnvironmentFile=//p' "$DIR"/units/hearsayd.service.d/*.conf 2>/dev/null)
echo "$1\${file:+ with $(ls -l "$file" | cut -c2-10) $(tr '\\n' ' ' <"$file")}" >>"$DIR/calls"
[ "$1" != "$FAILS" ]
`
const JOURNALCTL = `#!/bin/sh
printf 'Starting\\nhearsayd: the ticket was revoked (TICKET_REFUSED)\\nFailed to start\\n'
`

describe('hearsayd --join --service', () => {
  const given = `with rw------- HEARSAY_JOIN=${ticket} HEARSAY_JOIN_WAIT=false`
  let dir: string

  function join(state: NodeJS.ProcessEnv, request: ServiceJoin = { ticket, adopt: false }): void {
    const env = { PATH: dir, DIR: dir, LOADED: 'loaded', ...state }
    joinFleetViaSystemd(request, { runtimeUnits: path.join(dir, 'units'), env })
  }
  const calls = (): string[] =>
    readFileSync(path.join(dir, 'calls'), 'utf8').split(/ ?\n/).slice(0, -1)

  beforeEach(() => {
    dir = mkdtempSync(path.join(tmpdir(), 'hs-'))
    mkdirSync(path.join(dir, 'units/hearsayd.service.d'), { recursive: true })
    writeFileSync(path.join(dir, 'calls'), '')
    writeFileSync(path.join(dir, 'systemctl'), SYSTEMCTL, { mode: 0o755 })
    writeFileSync(path.join(dir, 'journalctl'), JOURNALCTL, { mode: 0o755 })
  })
  afterEach(() => {
    const left = readdirSync(path.join(dir, 'units/hearsayd.service.d'))
    rmSync(dir, { recursive: true })
    assert.deepEqual(left, [])
  })

  it('starts the systemd unit once with the ticket in a private file, and enables the unit', () => {
    join({}, { ticket, adopt: true })
    assert.deepEqual(calls(), [`restart ${given} HEARSAY_ADOPT=true`, 'enable'])
  })

  it('lets the unit begin a fleet if there is no ticket', () => {
    join({}, { adopt: false })
    const variables = 'HEARSAY_INIT=true HEARSAY_JOIN_WAIT=false'
    assert.deepEqual(calls(), [`restart with rw------- ${variables}`, 'enable'])
  })

  it('reports the cause of a failure, and restarts the service only if it was running', () => {
    const why = /has not joined: the ticket was revoked/
    assert.throws(() => join({ FAILS: 'restart', ACTIVE: 'inactive' }), why)
    assert.deepEqual(calls(), [`restart ${given}`, `stop ${given}`])
    assert.throws(() => join({ FAILS: 'restart', ACTIVE: 'active' }), why)
    assert.equal(calls().at(-1), 'start')
  })

  it('changes nothing if the ticket is damaged, or if systemd or the unit is missing', () => {
    assert.throws(() => join({}, { ticket: `${ticket}x`, adopt: false }), { code: 'BAD_TICKET' })
    assert.throws(() => join({ LOADED: 'not-found' }), /is not installed/)
    assert.throws(
      () =>
        joinFleetViaSystemd(
          { ticket, adopt: false },
          { runtimeUnits: `${dir}/none`, env: { PATH: dir } },
        ),
      /systemd does not/,
    )
    assert.deepEqual(calls(), [])
  })
})
