/** At startup a daemon waits until it has tried each known address. */
import assert from 'node:assert/strict'
import { onBootstrapAddressesTried } from '../../../src/daemon/members/search.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'

describe('initial peer discovery', () => {
  const time = useStoppedTime()
  const [CONFIGURED, KNOWN] = ['/ip4/10.0.0.1/tcp/1', '/ip4/10.0.0.2/tcp/1']

  function begin() {
    const tried = new Set<string>()
    const transport = {
      addressBookEntries: () => [{ peer: 'b', addresses: [KNOWN], lastSeen: 0 }],
      wasTried: (address: string) => tried.has(address),
    }
    const began = Date.now()
    const doneAfter: number[] = []
    const end = onBootstrapAddressesTried(transport, [CONFIGURED], () =>
      doneAfter.push(Date.now() - began),
    )
    return { tried, doneAfter, end }
  }

  it('ends only when every known address has been tried', () => {
    const addresses = [CONFIGURED, `${KNOWN}/p2p/b`]
    for (const order of [addresses, addresses.toReversed()]) {
      const { tried, doneAfter } = begin()
      for (const address of order) {
        tried.add(address)
        time.tick(1_000)
      }
      assert.deepEqual(doneAfter, [1_050])
    }
  })

  it('times out after 30 seconds if addresses neither answer nor fail', () => {
    const { doneAfter } = begin()
    time.tick(31_000)
    assert.deepEqual(doneAfter, [30_000])
  })

  it('never reports completion once cancelled', () => {
    const { doneAfter, end } = begin()
    end()
    time.tick(31_000)
    assert.deepEqual(doneAfter, [])
  })
})
