import assert from 'node:assert/strict'
import { hasArity } from '../../../../src/redis/commands/command.ts'
import { lookupCommand, COMMANDS } from '../../../../src/redis/commands/table.ts'
import { commandsOf, ROWS } from './rows.ts'

describe('the benchmark of command costs', () => {
  it('has a row for every command', () => {
    const missing = new Set(Object.keys(COMMANDS))
    for (const words of ROWS.flatMap(({ line }) => commandsOf(line))) {
      const found = lookupCommand(words.map((word) => Buffer.from(word)))
      assert.ok('command' in found && hasArity(found.command, words.length), words.join(' '))
      missing.delete(found.name)
    }
    assert.deepEqual([...missing], [], 'add these to test/tools/campaigns/costs/rows.ts')
  })
})
