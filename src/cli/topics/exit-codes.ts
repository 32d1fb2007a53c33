import { EXIT } from '../exit.ts'

export const exitCodes = `
EXIT CODES

A script may rely on them.

hearsay
  ${EXIT.done}   done
  ${EXIT.failed}   refused or failed; "doctor": something needs attention
  ${EXIT.usage}   wrong usage
  ${EXIT.notFound}   the key is not there ("get", "del")
  ${EXIT.noDaemon}   no daemon answers on the socket
  ${EXIT.waited}   other daemons did not confirm in time (--wait, --after,
      --max-staleness); your write is durable here
  "register" and "render" pass on the exit code of their command. 126 and 127
  mean that it could not start.

hearsayd
  ${EXIT.done}   stopped by a signal
  ${EXIT.failed}   could not start, or had to stop; the last line says why
  ${EXIT.usage}   wrong usage
  ${EXIT.bug}  a bug in hearsayd: restart it
  130 a second signal stopped it at once; no acknowledged write is lost

EXAMPLES
  hearsay get feature/x || [ $? -eq ${EXIT.notFound} ]     a missing key is fine
  hearsay doctor > /dev/null || page-somebody

SEE ALSO
  hearsay help codes
`
