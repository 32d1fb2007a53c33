/** EVAL and SCRIPT. `evaluation.ts` runs a script. */
import type { Arguments } from '../commands/arguments.ts'
import { defineConnectionCommand } from '../commands/command.ts'
import type { Caller, Commands, ScriptCommand } from '../commands/command.ts'
import { Failure, OK } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'

function defineEvalCommand(
  scriptGivenAs: ScriptCommand['given'],
  { isReadOnly = false } = {},
): ScriptCommand {
  return {
    does: 'script',
    arity: -3,
    keys: [0, 0, 0],
    keyCountAt: 2,
    given: scriptGivenAs,
    isReadOnly,
  }
}

function flush({ shared }: Caller, args: Arguments): Reply {
  const mode = args.length === 2 ? 'SYNC' : args.upperCase(2)
  if (args.length > 3 || (mode !== 'SYNC' && mode !== 'ASYNC')) {
    throw new Failure('ERR SCRIPT FLUSH only support SYNC|ASYNC option')
  }
  shared.scripts.flush()
  return OK
}

/** Scripts that were sent before the command run before it, and those behind it see its effect. */
const IN_ORDER = { waitsForWrites: true, runsInWrite: true }

export const SCRIPTING: Commands = {
  eval: defineEvalCommand('source'),
  evalsha: defineEvalCommand('sha'),
  eval_ro: defineEvalCommand('source', { isReadOnly: true }),
  evalsha_ro: defineEvalCommand('sha', { isReadOnly: true }),
  'script|load': defineConnectionCommand(
    3,
    ({ shared }, args) => shared.scripts.add(args.bytes(2), 'load').sha,
    IN_ORDER,
  ),
  'script|exists': defineConnectionCommand(
    -3,
    ({ shared }, args) =>
      args.texts(2).map((sha) => (shared.scripts.find(sha.toLowerCase()) ? 1 : 0)),
    IN_ORDER,
  ),
  'script|flush': defineConnectionCommand(-2, flush, IN_ORDER),
  // The daemon reads no command while a script runs. The budget ends it instead.
  'script|kill': defineConnectionCommand(
    2,
    () => new Failure('NOTBUSY No scripts in execution right now.'),
  ),
}
