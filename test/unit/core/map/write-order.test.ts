/** Watchers get the keys of one commit in the order of their writes, live and from the log. */
import assert from 'node:assert/strict'
import { SimCluster } from '../../../harness/fleet.ts'

describe('keys changed by one anti-entropy pull', () => {
  /** `-key` is a delete. The keys `old` and `pointer` exist before. */
  for (const [writes, expected] of [
    ['data pointer', 'data pointer'],
    ['data pointer -old', 'data pointer old'],
    ['-pointer -old data', 'pointer old data'],
    ['a -pointer b -old c', 'a pointer b old c'],
    ['a pointer b pointer', 'a b pointer'],
    ['pointer -pointer -old', 'pointer old'],
    ['c restart b restart a pointer', 'c b a pointer'],
  ] as const) {
    const steps = writes.split(' ').map((key) => {
      if (key === 'restart') return 'restart the writer'
      return key.startsWith('-') ? `delete "${key.slice(1)}"` : `put "${key}"`
    })
    it(`reach watchers in the order of the original writes: ${steps.join(', ')}`, () => {
      const fleet = new SimCluster({ seed: 1, nodes: 2, trace: false })
      const [a, b] = [fleet.nodes[0]!, fleet.nodes[1]!]
      const play = (line: string): void => {
        for (const key of line.split(' ')) {
          if (key === 'restart') fleet.restart(a)
          else if (key.startsWith('-')) fleet.write(a, [{ op: 'delete', key: key.slice(1) }])
          else fleet.write(a, [{ op: 'put', key, value: new Uint8Array(1) }])
          fleet.pass(3_000)
        }
      }
      fleet.startAll()
      fleet.pass(3_000)
      play('old pointer')
      const position = b.live.watchPosition
      const commits: string[] = []
      fleet.observers.push({
        after(node, _event, effects) {
          for (const effect of node === b ? effects : []) {
            if (effect.type === 'changed') commits.push([...effect.keys].join(' '))
          }
        },
      })
      fleet.partition(a, b)
      play(writes)
      fleet.heal()
      fleet.pass(60_000)
      assert.deepEqual(commits, [expected])
      fleet.restart(b)
      assert.equal([...b.live.missedSince(position)!.keys].join(' '), expected)
    })
  }
})
