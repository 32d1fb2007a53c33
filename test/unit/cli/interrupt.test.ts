/** A command cleans up when a signal ends it. */
import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { onInterrupt } from '../../../src/cli/interrupt.ts'
import { useReplacements } from '../../harness/replacements.ts'
import type { ReplaceTyped } from '../../harness/replacements.ts'

describe('the interrupt handling of a CLI command', () => {
  const replace: ReplaceTyped = useReplacements()
  const removers: (() => void)[] = []
  let signals: EventEmitter
  let events: string[]

  // A real signal would end the process of the tests.
  beforeEach(() => {
    signals = new EventEmitter()
    events = []
    replace<EventEmitter, 'on'>(process, 'on', signals.on.bind(signals))
    replace<EventEmitter, 'off'>(process, 'off', signals.off.bind(signals))
    replace(process, 'kill', (_pid, signal) => {
      events.push(`${signals.eventNames().length === 0 ? 'ended by' : 'ignored'} ${signal}`)
      return true
    })
  })
  afterEach(() => removers.splice(0).forEach((remove) => remove()))

  function add(name: string): () => void {
    const remove = onInterrupt(() => events.push(name))
    removers.push(remove)
    return remove
  }

  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    it(`runs the remaining cleanup callbacks in reverse order, and then re-raises ${signal}`, () => {
      add('first')
      const remove = add('removed')
      add('last')
      remove()
      signals.emit(signal, signal)
      assert.deepEqual(events, ['last', 'first', `ended by ${signal}`])
    })
  }

  it('removes its signal handlers when the last cleanup callback is unregistered', () => {
    add('removed')()
    assert.deepEqual(signals.eventNames(), [])
  })
})
