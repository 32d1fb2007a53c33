/** `remove` warns if the removed daemon may have had the only copy of values that this one has skipped. */
import assert from 'node:assert/strict'
import { useCannedDaemon } from '../../../harness/canned-daemon.ts'
import { status } from '../../../harness/status-fixture.ts'

const WARNING = /has skipped values/
const SKIPPING = {
  ...status,
  memory: { ...status.memory, nearlyFull: true },
  counters: { itemsLeftOut: 3 },
}

describe('the warning of remove about skipped values', () => {
  const daemon = useCannedDaemon()

  beforeEach(() => {
    const member = { name: 'large', peer: 'large-id', state: 'away', lastSeen: Date.now() }
    Object.assign(daemon.answers, {
      '/v1/status': SKIPPING,
      '/v1/members': { members: [member] },
      '/v1/peers/large-id': {},
      '/v1/roster/removals': { removed: member, ticketsRevoked: 0, unconfirmed: [] },
    })
  })

  async function warningOf(command: string): Promise<string> {
    const { code, err } = await daemon.type(command)
    assert.equal(code, 0, err)
    return err
  }

  for (const command of [
    'remove large',
    'remove large --json',
    'remove --away 0s',
    'remove --revoke large',
    'remove --local large',
  ]) {
    it(`is given by ${command}`, async () => assert.match(await warningOf(command), WARNING))
  }

  it('names a named map', async () => {
    const problems = [{ kind: 'full', count: 2, names: ['orders', 'prices'] }]
    Object.assign(daemon.answers, {
      '/v1/status': { ...status, maps: { held: 3, problems } },
      '/v1/maps/orders/status': { ...SKIPPING, counters: {} },
      '/v1/maps/prices/status': SKIPPING,
    })
    assert.match(await warningOf('remove large'), /has skipped values of prices for/)
  })

  it('is not given if the values have been fetched since', async () => {
    daemon.answers['/v1/status'] = { ...SKIPPING, memory: status.memory }
    assert.doesNotMatch(await warningOf('remove large'), WARNING)
  })

  it('is not given if nobody was removed', async () => {
    assert.doesNotMatch(await warningOf('remove --away 7d'), WARNING)
  })

  it('does not fail a revocation if the status cannot be read', async () => {
    delete daemon.answers['/v1/status']
    assert.doesNotMatch(await warningOf('remove --revoke large'), WARNING)
  })
})
