/** `hearsay help exit-codes`: made from the codes that the programs use. */
import { EXIT } from '../../terminal/exit.ts'

export const exitCodesTopic = (): string => `
EXIT CODES

A script may rely on them.

hearsay
  ${EXIT.done}   done
  ${EXIT.failed}   refused or failed; "doctor", "ready", "converged": the answer is no
  ${EXIT.usage}   wrong usage
  ${EXIT.notFound}   the key, field or member is not there
  ${EXIT.noDaemon}   no daemon answers on the socket, or at the URL
  ${EXIT.waited}   other daemons did not confirm in time (--wait, --after,
      --max-staleness, "leave", "remove --revoke"); your write is durable here.
      Or the daemon is still syncing, and the command needs the whole map
  "register" and "render" pass on the exit code of their command. 126 and 127
  mean that it could not start, and 124 that --command-timeout ended it.

hearsayd
  ${EXIT.done}   stopped by a signal, or by "hearsay leave"
  ${EXIT.failed}   could not start, or had to stop; the last line says why
  ${EXIT.usage}   wrong usage
  ${EXIT.bug}  a bug in hearsayd: restart it
  ${EXIT.duplicate}  it was stopped as a duplicate before: do not restart it
  130 a second signal stopped it at once; no acknowledged write is lost

EXAMPLES
  hearsay get feature/x || [ $? -eq ${EXIT.notFound} ]     a missing key is fine
  hearsay doctor > /dev/null || page-somebody
`
