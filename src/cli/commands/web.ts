import { spawn } from 'node:child_process'
import { Command } from 'commander'

import { HearsayError } from '../../errors.ts'
import { daemonAddress, withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { printJson, printLine, printToStderr } from '../../terminal/output.ts'

interface Options extends GlobalOptions {
  open?: boolean
  port: string
  readOnly?: boolean
}

const PORT_MAX = 65_535

export function webCommand(): Command {
  const command = new Command('web')
    .description('serve the web UI, which shows the fleet and the map; Ctrl-C stops it')
    .option('--open', 'also open the web UI in the browser')
    .option('--port <number>', 'port on 127.0.0.1; any free one if 0', '0')
    .option('--read-only', 'the link can read everything, and change nothing')
    .action(withOptions(runWeb))
    .addHelpText(
      'after',
      `
Prints a link. The web UI shows whether all daemons have the same data, who is
missing or behind, the last hour, and the map, which can be changed there.

The web UI listens on 127.0.0.1 until the command stops. Everybody who has the
link can read and change everything, as you can. With --read-only they can only
read.

To see the web UI of another machine, run "hearsay web --port 8642" there, and
on your own machine:
  ssh -L 8642:127.0.0.1:8642 MACHINE
Then open the link.`,
    )
  return withExamples(command, ['hearsay web --open', 'hearsay web --port 8642'])
}

async function runWeb(options: Options): Promise<void> {
  const port = /^\d{1,5}$/.test(options.port) ? Number(options.port) : Infinity
  if (port > PORT_MAX) {
    const message = `--port: expected a number up to ${PORT_MAX}, found ${options.port}`
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  // A wrong socket or map is an error here, and not in the web UI.
  if (options.session !== undefined)
    throw new HearsayError('BAD_ARGUMENT', '--session: the web UI has no sessions')
  await withClient(options, async (client) => {
    await (daemonAddress(options).map === undefined ? client.id() : client.ready())
  })
  const { startWeb } = await import('../web/server.ts')
  const page = await startWeb(daemonAddress(options), port, options.readOnly)
  if (options.json === true) await printJson({ link: page.link })
  else await printLine(page.link)
  if (options.open === true) openLink(page.singleLink())
  await new Promise(() => undefined)
}

function openLink(link: string): void {
  const program = process.platform === 'darwin' ? 'open' : 'xdg-open'
  const child = spawn(program, [link], { stdio: 'ignore', detached: true })
  child.on('error', () =>
    printToStderr(`no browser was found (${program}): open the link yourself`),
  )
  child.unref()
}
