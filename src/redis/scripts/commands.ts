/** EVAL and SCRIPT. `evaluation.ts` runs a script. */
import type { Arguments } from '../commands/arguments.ts'
import { connectionCommand } from '../commands/command.ts'
import type { Caller, Commands, ScriptCommand } from '../commands/command.ts'
import { Failure, OK } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'

function scriptCommand(given: ScriptCommand['given'], { isReadOnly = false } = {}): ScriptCommand {
  return { does: 'script', arity: -3, keys: [0, 0, 0], keyCountAt: 2, given, isReadOnly }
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
  eval: scriptCommand('source'),
  evalsha: scriptCommand('sha'),
  eval_ro: scriptCommand('source', { isReadOnly: true }),
  evalsha_ro: scriptCommand('sha', { isReadOnly: true }),
  'script|load': connectionCommand(
    3,
    ({ shared }, args) => shared.scripts.add(args.bytes(2), 'load').sha,
    IN_ORDER,
  ),
  'script|exists': connectionCommand(
    -3,
    ({ shared }, args) =>
      args.texts(2).map((sha) => (shared.scripts.find(sha.toLowerCase()) ? 1 : 0)),
    IN_ORDER,
  ),
  'script|flush': connectionCommand(-2, flush, IN_ORDER),
  // The daemon reads no command while a script runs. The budget ends it instead.
  'script|kill': connectionCommand(
    2,
    () => new Failure('NOTBUSY No scripts in execution right now.'),
  ),
}
