/** A slow link slows only its own member, and items do not cross it twice needlessly (R17). */
import assert from 'node:assert/strict'
import { summaryOf } from '../../../harness/fleet-text.ts'
import { SimCluster } from '../../../harness/fleet.ts'
import type { FleetOptions, SimNode } from '../../../harness/fleet.ts'
import { CHUNK } from '../../../harness/faulty-peer.ts'

/** 64 kbit/s. */
const SLOW = 8_000
const BACKLOG = { keys: 100, bytes: 8_000 }
const BACKLOG_BYTES = BACKLOG.keys * BACKLOG.bytes
const MINUTE_MS = 60_000

/** Two servers on a LAN, and devices that are not linked yet. */
class SlowLinkCluster extends SimCluster {
  readonly hub = this.nodes[0]!
  readonly server = this.nodes[1]!
  readonly devices = this.nodes.slice(2)
  readonly device = this.nodes[2]!
  /** Bytes of chunks that have crossed a slow line. */
  slowBytes = 0

  constructor(options: Partial<FleetOptions> = {}) {
    super({
      seed: 1,
      nodes: 3,
      trace: false,
      topology: (a, b) => Math.min(a.index, b.index) < 2,
      ...options,
    })
    this.startAll()
    this.pass(3_000)
    for (const device of this.devices) {
      for (const server of [this.hub, this.server]) this.partition(server, device)
      device.bandwidth = SLOW
    }
    this.pass(5_000)
    const slow = new Set(this.devices.map(({ id }) => id))
    this.observers.push({
      before: (node, event) => {
        if (event.type !== 'message' || event.bytes[0] !== CHUNK) return
        if (slow.has(node.id) || slow.has(event.peer)) this.slowBytes += event.bytes.length
      },
    })
  }

  fill(node: SimNode, { keys, bytes } = BACKLOG): void {
    for (let at = 0; at < keys; at++) this.put(node, `${node.id}/${at}`, bytes)
    this.pass(2_000)
  }

  put(node: SimNode, key: string, bytes: number): void {
    this.write(node, [{ op: 'put', key, value: new Uint8Array(bytes) }])
  }

  has(node: SimNode, key: string, withinMs: number): boolean {
    return this.until(() => node.live.replica.siblings(key).length > 0, withinMs)
  }

  agree(nodes: readonly SimNode[], withinMs: number): void {
    const isEqual = (): boolean => new Set(nodes.map(summaryOf)).size === 1
    assert.ok(this.until(isEqual, withinMs), 'they do not agree in time')
  }

  linkToBoth(device: SimNode): void {
    for (const server of [this.hub, this.server]) this.connect(device, server)
  }
}

describe('anti-entropy over a slow link', () => {
  it('does not delay a large value between two servers while a device uploads', () => {
    const world = new SlowLinkCluster()
    const { hub, server, device } = world
    world.fill(device)
    world.connect(device, hub)
    for (let round = 0; round < 5; round++) {
      world.pass(10_000)
      world.put(server, `config ${round}`, 20_000)
      assert.ok(world.has(hub, `config ${round}`, 500), `round ${round}`)
    }
    assert.ok(hub.live.replica.keys < BACKLOG.keys, 'the upload was over too soon')
  })

  it("uploads an edge device's backlog to two servers with less than 20% duplicate traffic", () => {
    const world = new SlowLinkCluster()
    world.fill(world.device)
    world.linkToBoth(world.device)
    world.agree(world.nodes, 3 * MINUTE_MS)
    assert.ok(world.slowBytes < 1.2 * BACKLOG_BYTES, `${world.slowBytes} bytes`)
  })

  it('uploads a large value only once over a metered connection, although two servers need the value', () => {
    const world = new SlowLinkCluster({ engine: ({ index }) => ({ metered: index === 2 }) })
    world.linkToBoth(world.device)
    world.pass(10_000)
    world.put(world.device, 'photo', 400_000)
    world.pass(100)
    world.agree(world.nodes, 2 * MINUTE_MS)
    assert.ok(world.slowBytes < 410_000, `${world.slowBytes} bytes`)
  })

  it('downloads a backlog to an edge device only once, although two servers offer the data', () => {
    const world = new SlowLinkCluster()
    world.fill(world.hub)
    world.linkToBoth(world.device)
    world.agree(world.nodes, 3 * MINUTE_MS)
    assert.ok(world.slowBytes < 1.05 * BACKLOG_BYTES, `${world.slowBytes} bytes`)
  })

  it('does not delay the initial sync of a new server while several slow devices pull from the same hub', () => {
    const world = new SlowLinkCluster({ nodes: 8 })
    const { hub, server } = world
    world.crash(server)
    world.fill(hub)
    for (const device of world.devices) world.connect(device, hub)
    world.pass(5_000)
    world.replaceDisk(server, undefined)
    world.restart(server)
    world.agree([hub, server], 3_000)
    world.agree([hub, ...world.devices], 3 * MINUTE_MS)
  })

  it('stops transferring a backlog once a fast link offers the same data', () => {
    const world = new SlowLinkCluster()
    const { hub, server, device } = world
    world.partition(hub, server)
    device.bandwidth = Infinity
    world.fill(hub)
    world.connect(device, hub)
    world.agree([hub, device], 5_000)
    device.bandwidth = SLOW
    world.slowBytes = 0
    world.connect(device, server)
    world.pass(3_000)
    world.connect(hub, server)
    world.agree(world.nodes, 3_000)
    world.pass(2 * MINUTE_MS)
    assert.ok(world.slowBytes < BACKLOG_BYTES / 4, `${world.slowBytes} bytes`)
  })

  it('promptly repairs a write whose gossip was dropped, even on a device with metered traffic', () => {
    const world = new SlowLinkCluster({ engine: ({ index }) => ({ metered: index === 2 }) })
    const { hub, device } = world
    world.settings.repair.interval = 5 * MINUTE_MS
    world.connect(device, hub)
    world.pass(MINUTE_MS)
    world.put(hub, 'large', 100_000)
    world.pass(1_000)
    world.put(hub, 'door', 1)
    assert.ok(world.has(device, 'door', 16_000))
  })
})
