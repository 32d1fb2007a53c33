/** `fleet recovery-key` and `fleet rotate-key`. */
import { open, readFile, rm } from 'node:fs/promises'
import path from 'node:path'
import { Command } from 'commander'

import type { KeyChangeRequest } from '../../api/requests.ts'
import type { KeyChanged } from '../../api/roster.ts'
import { parseDuration } from '../../config/units.ts'
import { HearsayError } from '../../errors.ts'
import { syncDirectory } from '../../store/durable-files.ts'
import { formatCount } from '../../text/quantities.ts'
import { describeGrant, describeTicket, formatPeerNames } from '../../text/roster.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { confirm } from '../input.ts'
import { printJson, printLine, printToStderr } from '../../terminal/output.ts'
import { decodeText } from '../../util/decode-text.ts'

/** Enough for the longest lineage. */
const KEY_FILE_LENGTH_MAX = 128 * 1024

export function recoveryKeyCommand(): Command {
  const command = new Command('recovery-key')
    .description('make the key that can replace a lost or stolen admin key')
    .argument('<file>', 'a new file for it, which you then keep offline')
    .action(withOptions(makeRecoveryKey))
    .addHelpText(
      'after',
      `
Run it where the admin key is. The daemon gets only the public half. A fleet has
one recovery key for good: it outranks every admin key, and none can replace it.
Keep all of the file: with its line "lineage:" it works on any backup.`,
    )
  return withExamples(command, ['hearsay fleet recovery-key /media/stick/recovery.key'])
}

interface RotateOptions extends GlobalOptions {
  recoveryKey?: string
  withoutSince?: string
  without?: string[]
  dryRun?: boolean
  yes?: boolean
}

export function rotateKeyCommand(): Command {
  const command = new Command('rotate-key')
    .description('replace the admin key; every daemon adopts the new one')
    .option('--recovery-key <file>', 'sign with this key: the admin key is lost or stolen')
    .option(
      '--without-since <time>',
      'leave out the machines and grants added since: 3d, or 2026-01-02T15:00Z',
    )
    .option(
      '--without <name>',
      'leave out this member or leaf; repeatable',
      (value: string, before: string[] | undefined) => [...(before ?? []), value],
    )
    .option('--dry-run', 'only show what the new roster would keep')
    .option('--yes', 'do not ask')
    .action(withOptions(rotateKey))
    .addHelpText(
      'after',
      `
It shows what the new roster keeps, and asks before it signs. The new admin.key
replaces the old one in the data directory. Each daemon adopts the roster when
it next connects, and from then on ignores the old key. No write is lost, and
the roster has no history, so it has room for invitations again.

Open tickets survive, unless you give --recovery-key, --without-since or
--without: the old key can derive their secrets.`,
    )
  return withExamples(command, [
    'hearsay fleet rotate-key',
    'hearsay fleet rotate-key --recovery-key recovery.key --without-since 3d',
    'hearsay fleet rotate-key --recovery-key recovery.key --without hub-2',
  ])
}

async function makeRecoveryKey(file: string, options: GlobalOptions): Promise<void> {
  // Loaded only here: no other command needs the cryptography.
  const { generateKeyPair } = await import('@libp2p/crypto/keys')
  const { formatLineage, formatRecoveryKey } =
    await import('../../roster/files/private-key-file.ts')
  const { parseRosterCopy } = await import('../../roster/files/files.ts')
  const key = await generateKeyPair('Ed25519')
  const view = await withClient(options, async (client) => {
    // The file comes first: a recovery key that nobody has could never be replaced.
    await writeNewFile(file, formatRecoveryKey(key))
    const publicKey = Buffer.from(key.publicKey.raw).toString('hex')
    const changed = await client.setRecoveryKey({ publicKey }).catch(async (error: unknown) => {
      if (error instanceof HearsayError && REFUSALS.includes(error.code)) await rm(file)
      else
        printToStderr(
          `keep ${file} until "hearsay fleet status" shows whether the fleet has a recovery key`,
        )
      throw error
    })
    // With its certificate, the file works on a backup from before today (A14 recovery-file-suffices).
    const { lineage, certificate } = parseRosterCopy((await client.rosterCopy())!.roster).roster
    await writeAndSync(file, 'a', formatLineage({ lineage, certificate: certificate! }))
    return changed
  })
  if (options.json === true) return printJson({ recoveryKey: view.recoveryKey, file })
  await printLine(
    `The recovery key ${view.recoveryKey} is ${file}. Keep it offline, on no machine of the fleet.`,
  )
  await printLine('Each daemon trusts it from its next connection on.')
}

/** After these, nothing was signed. */
const REFUSALS: readonly string[] = [
  'BAD_ARGUMENT',
  'NO_ADMIN_KEY',
  'NO_ROSTER',
  'NOT_A_MEMBER',
  'NEEDS_SOCKET',
  'READ_ONLY',
  'ROSTER_FULL',
]

async function writeAndSync(file: string, flags: 'wx' | 'a', text: string): Promise<void> {
  const handle = await open(file, flags, 0o600)
  try {
    await handle.writeFile(text)
    await handle.sync()
  } finally {
    await handle.close()
  }
}

async function writeNewFile(file: string, text: string): Promise<void> {
  try {
    await writeAndSync(file, 'wx', text)
    await syncDirectory(path.dirname(path.resolve(file)))
  } catch (cause) {
    const message = `the recovery key needs a new file, and ${file} cannot be created: ${(cause as Error).message}`
    throw new HearsayError('BAD_ARGUMENT', message, { cause })
  }
}

async function rotateKey(options: RotateOptions): Promise<void> {
  const { recoveryKey, withoutSince, without, json = false, yes = false } = options
  if (options.url !== undefined)
    throw new HearsayError('NEEDS_SOCKET', 'run this on a member, without --url')
  const request: KeyChangeRequest = {
    ...(recoveryKey !== undefined && { recoveryKey: await readRecoveryKey(recoveryKey) }),
    ...(withoutSince !== undefined && { withoutSince: parsePastTime(withoutSince) }),
    ...(without !== undefined && { without }),
  }
  const change = (more: KeyChangeRequest): Promise<KeyChanged> =>
    withClient(options, (client) => client.changeAdminKey({ ...request, ...more }))
  const plan = await change({ dryRun: true })
  if (!json) for (const line of formatKeyChangePlan(plan, Date.now())) await printLine(line)
  if (options.dryRun === true) return json ? printJson(plan) : undefined
  const mayAsk = process.stdin.isTTY && !json
  if (!yes && !(mayAsk && (await confirm('Replace the admin key?')))) {
    const how = mayAsk ? '' : ': give --yes to sign without a question'
    throw new HearsayError('BAD_ARGUMENT', `nothing was changed${how}`)
  }
  const changed = await change({ digest: plan.digest })
  if (json) return printJson(changed)
  await printLine('')
  await printLine(
    `The new admin key ${changed.admin} is ${changed.adminKeyFile}. Copy it to every other admin machine, and make a new backup.`,
  )
  await printLine('"hearsay fleet status" shows who still obeys the old key.')
}

/** Throws BAD_ARGUMENT. */
export async function readRecoveryKey(file: string): Promise<string> {
  try {
    return decodeText(await readFile(file)).slice(0, KEY_FILE_LENGTH_MAX)
  } catch (cause) {
    throw new HearsayError('BAD_ARGUMENT', `--recovery-key: ${(cause as Error).message}`, { cause })
  }
}

/** Milliseconds since 1970. A date without a zone is local, also without a time of day. */
function parsePastTime(text: string): number {
  const now = Date.now()
  const date = /^\d{4}-\d\d-\d\d/.test(text)
    ? Date.parse(text.length === 10 ? `${text}T00:00` : text)
    : NaN
  const ago = /^\d+$/.test(text) ? undefined : parseDuration(text)
  const time = ago === undefined ? date : Math.round(now - ago)
  if (time >= 0 && time <= now) return time
  const message = `--without-since: expected a duration such as 3d, or a past time such as 2026-01-02T15:00Z, found ${text}`
  throw new HearsayError('BAD_ARGUMENT', message)
}

/** Nothing is cut short: the reader looks for what a thief has added. */
export function formatKeyChangePlan(
  { kept, leftOut, voidedRemovals, unheard }: Omit<KeyChanged, 'adminKeyFile'>,
  now: number,
): string[] {
  const row = (texts: string[], one: string, many?: string): string[] =>
    texts.length === 0 ? [] : [`  ${formatCount(texts.length, one, many)}: ${texts.join(', ')}`]
  const rows = ({ members, leaves, grants, tickets }: KeyChanged['leftOut']): string[] => [
    ...row(
      members.map(({ name }) => name),
      'member',
    ),
    ...row(
      leaves.map(({ name }) => name),
      'leaf',
      'leaves',
    ),
    ...row(grants.map(describeGrant), 'grant'),
    ...row(
      tickets.map((one) => `${one.name} (${describeTicket(one, now)})`),
      'open ticket',
    ),
  ]
  const gone = rows(leftOut)
  return [
    'The new roster keeps',
    ...rows(kept),
    ...row(kept.maps, 'named map'),
    ...(gone.length > 0 ? ['It leaves out', ...gone] : []),
    voidedRemovals !== undefined && `It voids the removal of ${formatPeerNames(voidedRemovals)}.`,
    unheard.length > 0 &&
      `Away: ${formatPeerNames(unheard)}. What was changed there, and is not known here, is void until you accept it with "hearsay fleet review".`,
  ].filter((line) => line !== false)
}
