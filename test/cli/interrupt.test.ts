/** A command cleans up when a signal ends it. */
import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { whenInterrupted } from '../../src/cli/interrupt.ts'
import { swapsOfEachTest } from '../support/swaps.ts'

describe('an interrupted command', () => {
  const swap = swapsOfEachTest()
  const removers: (() => void)[] = []
  let signals: EventEmitter
  let events: string[]

  // A real signal would end the process of the tests.
  beforeEach(() => {
    signals = new EventEmitter()
    events = []
    swap<EventEmitter, 'on'>(process, 'on', signals.on.bind(signals))
    swap<EventEmitter, 'off'>(process, 'off', signals.off.bind(signals))
    swap(process, 'kill', (_pid, signal) => {
      events.push(`${signals.eventNames().length === 0 ? 'ended by' : 'ignored'} ${signal}`)
      return true
    })
  })
  afterEach(() => removers.splice(0).forEach((remove) => remove()))

  function add(name: string): () => void {
    const remove = whenInterrupted(() => events.push(name))
    removers.push(remove)
    return remove
  }

  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    it(`runs the actions that are left, the latest first, and then ends by ${signal}`, () => {
      add('first')
      const remove = add('removed')
      add('last')
      remove()
      signals.emit(signal, signal)
      assert.deepEqual(events, ['last', 'first', `ended by ${signal}`])
    })
  }

  it('leaves signals to Node when no action is left', () => {
    add('removed')()
    assert.deepEqual(signals.eventNames(), [])
  })
})
