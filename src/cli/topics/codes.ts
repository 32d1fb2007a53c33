/** `hearsay help codes`: what each code means and what to do. A code without an explanation does not compile. */
import type { ErrorCode } from '../../errors.ts'
import { ERROR_CODES } from '../../errors.ts'
import { formatDefinitions } from './layout.ts'

const MEANINGS: Record<ErrorCode, string> = {
  BAD_REQUEST:
    'The daemon does not understand the request. The message names the part that is wrong.',
  BAD_CONFIG:
    'A setting is wrong. The message names the file, the line and the setting, and says what was expected.',
  BAD_ARGUMENT: 'A flag or argument is wrong. "--help" of the command shows what it accepts.',
  BAD_KEY_FILE:
    'The network key file is missing or damaged, or other users can read it. It must belong to the user that runs hearsayd, with mode 600, or to root, with mode 440 and a group of the daemon.',
  BAD_ALLOW_LIST:
    'The file allow.json in the data directory is damaged. Restore it, or delete it and set "allow" in the configuration: without this file, removed peers could join again.',
  BAD_ROSTER:
    'The file roster.json in the data directory is damaged or missing. Restore it, or start once with --join and a new ticket: without this file, removed machines could connect again.',
  BAD_TICKET:
    'The ticket is damaged, or is no ticket. Copy the whole line that "hearsay fleet invite" printed.',
  BAD_IMPORT_LINE:
    'A line of an import is wrong. The message names it, and says what was imported. Correct the line, and continue with --from-line.',
  BAD_TEMPLATE:
    'The template of "hearsay render" cannot be read, or fails with the keys that are in the map. The message names line and column. The old file stays.',
  BAD_TOKEN:
    'The version token is damaged or belongs to another key. Read the key again for a new one. Or the session token is damaged or belongs to another map: begin a new session.',
  BAD_ADDRESS:
    'This is not an address. Addresses look like 10.0.0.5:4001, a.example:4001, wss://a.example or /ip4/10.0.0.5/tcp/4001.',
  EMPTY_KEY: 'A key has at least one byte.',
  KEY_TOO_LARGE:
    'A key has at most 1 KiB, together with its field or member. The key of a list has 39 bytes less.',
  VALUE_TOO_LARGE: 'A value has at most 16 MiB (or limits.valueBytes on this daemon).',
  TOO_MANY_SIBLINGS:
    'The key has too many concurrent values. Read them with "hearsay get KEY --all", then write the right one without a token: it replaces all. See "hearsay help siblings".',
  WRONG_KIND:
    'The command does not fit the data type of the key. "hearsay type KEY" prints the type.',
  FIXED_TTL:
    'The key has a fixed TTL. Nothing can change it, and the value cannot be incremented or appended to. Replace the key with a put, or delete it.',
  NOT_A_NUMBER:
    'An increment met a value that is no number, or its result would be none, such as inf plus -inf. The value is unchanged.',
  INVALID_VALUE:
    'The Node client met a value that is not JSON, that its schema refuses, or that would not read back as it was written. If the call was a write, nothing was written.',
  NOT_AN_INTEGER:
    'Only a 64-bit integer can be incremented or decremented. The value is unchanged.',
  OUT_OF_RANGE:
    'The result would need more than 64 bits, or exceed the range of a double. The value is unchanged.',
  WRITE_TOO_LARGE:
    'Too many changes for one atomic write. Nothing was changed: use several writes.',
  RESERVED_KEY: 'The daemon uses keys of this form for fields and members. Use another key.',
  NOT_FOUND:
    'The key is not here. While the daemon is syncing, it may still arrive: "hearsay help completeness".',
  READ_ONLY:
    'This socket, token or web UI is read-only, and nothing was done. Changes need the main socket of the daemon, a token with write access, or "hearsay web" without --read-only.',
  UNAUTHORIZED:
    'The HTTP port got no token, or one that is in none of the files of http.tokens. Nothing was done. "hearsay doctor" on the machine of the daemon says whether it can read them.',
  NEEDS_SOCKET:
    'This is administration, which the HTTP port does not offer. Run the command on the machine of the daemon, without --url and HEARSAY_URL.',
  NO_SUCH_MAP:
    'This daemon does not hold that map. "hearsay map list" shows the maps that it holds. A leaf holds only those that "hearsay fleet grant" has given it.',
  NOT_READY:
    'The daemon is still copying the map for the first time. "hearsay ready --timeout forever" waits for it, and "hearsay status" says what it waits for.',
  CLOCK_NOT_SET:
    'The clock shows a date before this release, and no linked member has the time. A write with a relative TTL is refused, because the other machines would take it for expired. Run NTP, or wait for a link.',
  OVERLOADED:
    'The daemon is too busy, and nothing was done. Try again after a moment. The message names the limit.',
  STOPPING: 'The daemon is being stopped. Try again when it is back.',
  STORE_FAILED:
    'The disk is nearly full, and this write would make a map larger: nothing was written, and deletes still work. Or the disk refused a write. That write may or may not be on disk: read the key after the daemon has recovered. Is the disk full or broken? Reads still work. Writes resume soon after the disk works again, without a restart.',
  MEMORY_FULL:
    'The memory of the daemon is nearly full, and this write would make the map larger. Nothing was written. Delete keys, or restart the daemon with more memory: "hearsay doctor" says how. Reads, deletes and other writes still work. Or a request is too large for the free memory: send several smaller ones. From hearsayd: the map does not fit into its memory.',
  VIEW_ENDED:
    'The read view was closed, is two minutes old, or kept too many old values. Open another one, and read again.',
  WATCH_OVERFLOW:
    'The reader of a watch was too slow, or was interrupted, and missed changes. List the keys again, then watch again.',
  BUSY: 'The peer is busy with other repairs. The daemon asks it again by itself.',
  PROGRAM_REPLACED:
    'The program was updated or removed after this daemon was started, and this request needs one of its old files. Restart the daemon. Everything else still works.',
  INCOMPATIBLE_DEPENDENCY:
    "A libp2p package lacks something that hearsay needs. Install the version that hearsay's package.json names, and remove any override of it.",
  JOURNAL_FAILED:
    '"append --journal" could not run journalctl, or that has failed. Its own message comes first. Nothing is lost: the next run continues at the stored position.',
  DATA_DIR_UNUSABLE: 'The data directory cannot be created, read or written. The message says why.',
  DATA_DIR_LOCKED: 'Another hearsayd runs on this data directory.',
  STORE_DAMAGED:
    'The store cannot be read. Move the data directory aside (keep it) and start with an empty one: the fleet fills it. What only this daemon had is lost.',
  STORE_FROM_FUTURE:
    'The store was written by a newer hearsay. Install that version or a newer one.',
  STORE_OF_OTHER_CLUSTER:
    'The data directory and the network key belong to different fleets. Use the right key, or another directory.',
  SOCKET_PATH_TOO_LONG:
    'A unix socket has a path of about 100 bytes at most. Choose a shorter one with --socket.',
  SOCKET_IN_USE:
    'Another daemon listens on that socket path. Stop it, or give this one its own with --socket.',
  SOCKET_UNUSABLE: 'The socket cannot be created. The message says why.',
  NO_DAEMON:
    'Nothing answers on the socket. Is hearsayd running (systemctl status hearsayd)? Does it use another socket (--socket, HEARSAY_SOCKET)? May you open it? With --url or HEARSAY_URL: does the daemon have http.listen, and can you reach that address?',
  DAEMON_FAILED:
    'The answer was not valid: the daemon crashed or has a bug, another program uses the socket, or a proxy sent an error page. Their logs say more.',
  TLS_FAILED:
    'The port at the URL has no TLS, or its certificate is expired, is for another host, or comes from an unknown authority (--ca-file, HEARSAY_CA_FILE). The token was not sent.',
  LISTEN_FAILED:
    'The daemon cannot listen on this address: it is in use, or it does not belong to this machine.',
  CONNECT_FAILED:
    'The peer cannot be reached, or refused. The message names the likely cause: no daemon is running there, a firewall, or another network key.',
  UNKNOWN_PEER:
    'This daemon is not connected to that peer, or does not know it. "hearsay members" lists all that it knows.',
  ALLOW_LIST_NOT_IN_FORCE:
    'There is no allow list yet, and this would create one that disconnects connected peers. "hearsay allow add --connected" creates one with all that are connected.',
  NO_ROSTER:
    'This daemon has no roster in force. "hearsayd --join" joins that of a member. If no member has one, "hearsay fleet init" makes one.',
  ROSTER_EXISTS:
    'The fleet has a roster already. "hearsay fleet status" shows it on a member that has joined.',
  ROSTER_FULL:
    'The roster has too many members, leaves, grants or maps, or too long a history. "hearsay fleet rotate-key" creates one without history.',
  NO_ADMIN_KEY:
    'Only the admin key can change the roster. Use a machine that has the file admin.key in its data directory, or copy that file here.',
  NOT_A_MEMBER:
    'This daemon is a leaf, or was removed, so it cannot administer the fleet. Run the command on a member.',
  TICKET_REFUSED:
    'The ticket is used, expired, revoked, or of another fleet: "hearsay fleet invite" makes a new one. Or the device runs too old a release, and can use the ticket after its upgrade. The message says which.',
  WRONG_CLUSTER: 'The peer belongs to another fleet.',
  OTHER_MAP:
    'The peer has another map, and neither daemon has a network key. Give them different ports. To join them, export the keys of one, start it with another data directory and the address of the other (--bootstrap), and import them.',
  UNKNOWN_VERSION:
    'One of the two daemons runs a release that is too old for the other. Upgrade it, which keeps its data.',
  DUPLICATE_IDENTITY:
    'Two daemons run on copies of one data directory, for example on a cloned machine. The one that was started later has exited, and has kept its data. It may be the original, or hold unsent writes: see "hearsay help troubleshooting".',
  STOPPED_AS_DUPLICATE:
    'The daemon has exited with DUPLICATE_IDENTITY before, and does not start until you have said which one is the copy. See "hearsay help troubleshooting".',
  PROTOCOL_VIOLATION:
    'A peer broke the protocol and was disconnected. Its log or version may say why.',
  TIMEOUT: 'There was no answer in time. The request may have been carried out or not.',
  TOO_FEW_PEERS:
    'The write is durable here, but too few other daemons confirmed it in time. It will still reach them, so do not write again. The message names those that have it.',
  NOT_HERE_YET:
    'The write that the token names has not arrived here in time. Wait longer (--timeout), or read from the daemon where it was made. "hearsay peers" shows how far this one is behind. A session gets it if this daemon cannot confirm that it has all that the session saw: ask again, or begin a new session. "render", "watch --exec", "import", "export", "backup", "restore --revive" and writes that depend on absence say the same if the daemon is still syncing when their wait ends.',
  TOO_STALE:
    'The data here may be older than you allowed. The message names the peers whose writes may be missing. If one of them will not return: "hearsay remove NAME".',
  NOT_CONVERGED:
    'Not every connected daemon is known to have all writes yet. The answer names those that are behind. "hearsay converged --timeout 60s" keeps asking.',
}

/** Codes that appear only in the log of a daemon, or in a warning of the Node client. */
const LOGGED: Record<string, string> = {
  HEARSAY_UNKNOWN_OPTION:
    'A program gave createDaemon a setting that does not exist, or a listing an "after" that looks like a token.',
  NOT_DRAINED:
    'The daemon stopped before a peer had stored its last changes. Keep its data directory, and start it again to pass them on.',
  REMOVED_FROM_FLEET:
    'The roster of a peer says that this daemon was removed, so its writes reach nobody, and it is not ready. Keep its data directory: "hearsayd --join TICKET" with a new ticket brings it back with them.',
  DIVERGED:
    'This reader has changes that its member lacks, as after all members were restored from a backup. It goes on serving. "hearsay map resync NAME" makes it equal to its member.',
  RESYNC_DROPS:
    'A resync has dropped values that only this reader had. They are in the file that the log names: "hearsay --map NAME import FILE" on a member brings them back.',
  DOT_CONFLICT:
    'A change has two different contents: a running daemon was cloned, or restored from a memory snapshot. All daemons keep the same content; the other one is in conflicts.jsonl in the data directory.',
  EVENT_LOOP_STALLED:
    'The event loop stalled for a second or more. The message says why: it was busy, or it got no CPU time.',
  NOTIFY_FAILED:
    'The program systemd-notify failed, so systemd does not learn the state of this daemon. Is it installed?',
  ORDER_BROKEN:
    'Some writes of a daemon were lost with its disk, after later ones had been shown here. This daemon no longer waits for them. Write the data of that daemon again if its order matters.',
  ORDER_PRESUMED:
    'No peer could vouch for the order of the writes so far, as after an upgrade from 0.3.0. Order is kept from now on. Nothing has to be done.',
  WRITES_INCOMPLETE:
    'A daemon fell silent before all of its writes had arrived, and no peer has the missing ones. Its later writes are not shown without them. Start that daemon again with its data directory: then all of them arrive.',
  RANGE_BELIEVED:
    'A peer reported changes that no other peer knows, and no second peer confirmed them in time. They are accepted now. If new writes of a daemon do not arrive here, restart that daemon.',
  RANGE_DOUBTED:
    'A peer reported changes that no other peer knows. They are ignored until their values arrive, or a second peer reports them too.',
  REMOVALS_APPLIED:
    'A large deletion was held back for the time of the setting repair.removalHold. Nobody refused it, so the keys are deleted now.',
  REMOVALS_HELD:
    'A peer says that very many keys were deleted, and nothing proves it. The keys are kept until you decide: "hearsay removals".',
  RESETS_FORGOTTEN:
    'Tombstones of deleted counters took much memory, so the oldest were deleted before their seven days were over. Restoring an earlier backup can undo those resets. Give the daemon more memory, or let such counters expire instead of deleting them.',
  STORE_MISSING:
    'The data directory was in use before, but its store is missing. The daemon starts with an empty store, and copies the map from its peers.',
  EXPIRED_EVICTED:
    'Memory was full, so this daemon freed values whose fixed TTL had ended by its clock, although it doubts that clock. Run NTP, and give the daemon more memory.',
  EXPIRY_REVOKED:
    'This daemon freed values as expired while it could not compare its clock, and by the clock of a peer they have not expired. Peers send back what they have. Values that no peer had received are lost. Run NTP on both machines.',
  EXTENSION_LOST:
    'Keys whose TTL was extended are gone: the fleet deleted them as expired after the member that knew better had been removed or forgotten, or after a restore. Keys that clients deleted meanwhile can be among them, so check each before you write it again.',
  STORE_ROLLED_BACK:
    'The store is an old copy: it was restored or copied, or rolled back by its disk. Peers send back what they have.',
}

export const ERROR_MEANINGS = ERROR_CODES.map((code) => [code, MEANINGS[code]] as const)
export const LOGGED_MEANINGS = Object.entries(LOGGED)
const ALL = [...ERROR_MEANINGS, ...LOGGED_MEANINGS]

export function errorCodesTopic(): string {
  return `
ERROR CODES

Every error has a code for programs and a message for people. A code keeps its
meaning; messages may be reworded. Commands print "message (CODE)",
with --json {"error":{"code","message"}}; the control socket answers
{"code","message"} with a fitting HTTP status.

${formatDefinitions(ERROR_MEANINGS)}

ONLY IN THE LOG OF A DAEMON

${formatDefinitions(LOGGED_MEANINGS)}
`
}

/** The explanation of a single code. */
export function explainErrorCode(name: string): string | undefined {
  const found = ALL.find(([code]) => code === name.toUpperCase())
  return found === undefined ? undefined : `${formatDefinitions([found])}\n`
}
