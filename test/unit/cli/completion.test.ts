/** What the completion scripts offer at each place. `test/e2e/cli/completion.test.ts` runs them in real shells. */
import assert from 'node:assert/strict'
import { Command, Option } from 'commander'
import { bashCompletion } from '../../../src/cli/completion/bash.ts'
import { fishCompletion } from '../../../src/cli/completion/fish.ts'
import { buildCommandModel } from '../../../src/cli/completion/model.ts'
import type { CommandModel } from '../../../src/cli/completion/model.ts'
import { zshCompletion } from '../../../src/cli/completion/zsh.ts'
import { program } from '../../../src/cli/program.ts'
import { prompt } from '../../harness/prompt.ts'

/** A program with one place of each sort. */
function small(): CommandModel {
  const root = new Command('hearsay')
    .helpOption(false)
    .helpCommand(false)
    .option('--socket <path>', 'where')
  root
    .command('send <key> <text> <peer> <file>')
    .alias('tx')
    .description("it's sent\nand more")
    .option('-a, --all', 'a: [b]')
    .option('--ttl [time]', 'long')
    .addOption(new Option('--as <form>', 'how').choices(['csv', 'env']))
  root.command('allow').description('who').command('off').description('all')
  return buildCommandModel(root)
}

const linesOf = (script: string, pattern: RegExp): string[] =>
  script
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => pattern.test(line))

describe('completion', () => {
  const { shows } = prompt()

  it('prints the script of the shell that is named', async () => {
    const words = buildCommandModel(program())
    await shows('completion bash', { out: bashCompletion(words) })
    await shows('completion zsh', { out: zshCompletion(words) })
    await shows('completion fish', { out: fishCompletion(words) })
  })

  it('offers subcommands, the allowed values of arguments, and the topics of "hearsay help"', () => {
    const commands = new Map(buildCommandModel(program()).commands.map((one) => [one.name, one]))
    assert.deepEqual(
      commands.get('allow')?.commands.map(({ name }) => name),
      ['list', 'add', 'remove', 'off'],
    )
    assert.deepEqual(commands.get('removals')?.places, [['approve', 'refuse']])
    assert.match(String(commands.get('help')?.places), /^put,get,.*,siblings,/)
  })

  it('generates bash completions for option values and positional arguments', () => {
    const script = bashCompletion(small())
    assert.deepEqual(linesOf(script, /^--.* return ;;$/), [
      '--socket) return ;;',
      '--ttl | --as) compopt +o default 2>/dev/null; return ;;',
    ])
    assert.deepEqual(linesOf(script, /^(send|allow)/), [
      'send | tx) _hearsay_words "--all --ttl --as --socket" ;;',
      'allow) _hearsay_words "--socket" ;;',
      'send:0 | tx:0) _hearsay_keys ;;',
      'send:2 | tx:2) _hearsay_peers ;;',
      'send:3 | tx:3) : ;;',
      'allow:0) _hearsay_words "off" ;;',
    ])
  })

  it('generates zsh completions, with escaped descriptions', () => {
    const socket = "'--socket[where]: :_files'"
    const options = String.raw`'--all[a\: \[b\]]' '--ttl[long]: : ' '--as[how]: :(csv env)'`
    const places = "'1: :_hearsay_keys' '2: : ' '3: :_hearsay_peers' '4: :_files'"
    assert.deepEqual(linesOf(zshCompletion(small()), /^'?(send|allow)/), [
      String.raw`'send:it'\''s sent'`,
      "'allow:who'",
      `send | tx) _arguments ${options} ${socket} ${places} && ret=0 ;;`,
      `allow) _arguments ${socket} '1: :(off)' && ret=0 ;;`,
    ])
  })

  it('generates fish completions, also for aliases', () => {
    const after = (name: string) =>
      linesOf(fishCompletion(small()), new RegExp(`_from ${name}' `)).map((line) =>
        line.replace(/^.*?' /, ''),
      )
    assert.deepEqual(after('send'), [
      "-l all -d 'a: [b]'",
      "-l ttl -r -f -d 'long'",
      "-l as -r -a 'csv env' -d 'how'",
      "-a '(__hearsay_keys)'",
      "-a '(__hearsay_peers)'",
      '-F',
    ])
    assert.deepEqual(after('tx'), after('send'))
    assert.deepEqual(after('allow'), ["-a off -d 'all'"])
  })
})
