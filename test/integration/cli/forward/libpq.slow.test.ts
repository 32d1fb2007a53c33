/** URLs, variables and files, given to the real psql and to `hearsay forward`. Both must reach the same session, or none. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash, createHmac, pbkdf2Sync, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { userInfo } from 'node:os'
import path from 'node:path'

import { readSettings } from '../../../../src/forward/postgres/settings.ts'
import { defaultConfig } from '../../../../src/index.ts'
import type { Daemon } from '../../../../src/index.ts'
import { certify } from '../../../harness/certificates.ts'
import { bytes, skipBecause } from '../../../harness/daemons.ts'
import { EmbeddedCluster } from '../../../harness/embedded.ts'
import { freePort } from '../../../harness/free-port.ts'
import { Postgres, postgresBin } from '../../../harness/postgres.ts'
import { replacements } from '../../../harness/replacements.ts'
import { typingAt } from '../../../harness/typing.ts'

/**
 * A URL after `postgres://`, what must happen, and variables or, with `~/`, files. A text is the session that both reach:
 * server, database, user, transport. A pattern is the cause that hearsay gives where psql fails too.
 *
 * Server `a` has TLS and a socket, and `b` has neither. By default PGHOST and PGPORT name `a`, and PGPASSWORD is right.
 */
type Row = [url: string, expected: string | RegExp, given?: Record<string, string>]

const NO_PASSWORD = { PGPASSWORD: '' }
const pgpass = (text: string) => ({ ...NO_PASSWORD, '~/.pgpass': text })
const SERVICES =
  '# ours\n[other]\nport=1\n[plant]\n  port={b}\ndbname=plant\r\nuser=app\ndbname=app\n[last]\nx'
const services = { '~/.pg_service.conf': SERVICES }

const PLACES: Row[] = [
  ['app@{A}/plant', 'a plant app tls'],
  ['app@{A}', 'a app app tls'],
  ['app@{A}/?dbname=plant', 'a plant app tls'],
  ['app@{A}/app?dbname=app&dbname=plant&', 'a plant app tls'],
  ['app@{A}/plant?dbname=', 'a app app tls', { PGDATABASE: 'plant' }],
  ['app@{A}/a%2Fb%20%23+', 'a a/b #+ app tls'],
  ['app@{A}?dbname=a/b%20#+', 'a a/b #+ app tls'],
  ['nobody@{CLOSED}/plant?user=app&port={b}', 'b plant app plain'],
  ['app@/plant', 'a plant app tls'],
  ['app@:{b}/plant', 'b plant app plain'],
  ['', 'b plant app plain', { PGUSER: 'app', PGDATABASE: 'plant', PGPORT: '{b}' }],
  ['{A}/plant', 'a plant {me} tls', { USER: 'app' }],
  ['app@localhost:{a}/plant', 'a plant app tls'],
  ['app@[::ffff:127.0.0.1]:{b}/plant', 'b plant app plain'],
  ['app@{encodedDir}:{a}/plant', 'a plant app socket'],
  ['app@/plant?host={dir}&sslmode=verify-full', 'a plant app socket'],
  ['app@/plant?host={dir}&hostaddr=127.0.0.1', 'a plant app tls'],
  ['app@/plant', 'a plant app tls', { PGHOST: '{dir}', PGHOSTADDR: '127.0.0.1' }],
  ['app@{A}/plant?options=-c%20my.note%3Dx', 'a plant app tls x'],
  ['app@{A}/plant', 'a plant app tls y', { PGOPTIONS: '-c my.note=y' }],
  ['app@{A}/plant?options=', 'a plant app tls', { PGOPTIONS: '-c my.note=y' }],
  [
    'app@{A}/plant?application_name=x&keepalives=1&keepalives_idle=9&tcp_user_timeout=0&client_encoding=LATIN1&sslcompression=0&gssencmode=disable&krbsrvname=x',
    'a plant app tls',
  ],
  ['app@{A}/plant?database=app', /"database" that libpq does not know/],
  ['app@{A}/plant?dbname', /has no "="/],
  ['app@{A}/pl%zz', /percent-encoded/],
  ['app@{A}/plant%00', /NUL/],
  ['app@127.0.0.1:70000/plant', /port: expected/],
  ['app@{A}/plant?connect_timeout=soon', /connect_timeout/],
  ['app@{A}/missing', /"missing" does not exist/],
]

const SERVICE_ROWS: Row[] = [
  ['?service=plant', 'b plant app plain', { ...services, PGDATABASE: 'app' }],
  ['/app?service=plant', 'b app app plain', services],
  ['', 'b plant app plain', { ...services, PGSERVICE: 'plant' }],
  ['?service=plant', 'b plant app plain', { '~/mine': SERVICES, PGSERVICEFILE: '{home}/mine' }],
  [
    '?service=plant',
    'b plant app plain',
    { '~/.pg_service.conf': '[x]', '~/pg_service.conf': SERVICES },
  ],
  ['app@{A}/plant?service=missing', /"missing" is defined neither/, services],
  ['app@{A}/plant', /"missing" is defined neither/, { PGSERVICE: 'missing' }],
  ['app@{A}?service=plant', /service file: ENOENT/, { ...services, PGSERVICEFILE: '{home}/no' }],
  ['app@{A}?service=x', /line 2 of/, { '~/.pg_service.conf': '[x]\ndbname = plant' }],
  [
    'app@{A}?service=x',
    /line 2 of .*did you mean sslmode/,
    { '~/.pg_service.conf': '[x]\nsslMode=require' },
  ],
]

const LISTS: Row[] = [
  ['app@{B},{A}/plant', 'b plant app plain'],
  ['app@{CLOSED},{A}/plant', 'a plant app tls'],
  ['app@{SILENT},{A}/plant?connect_timeout=2', 'a plant app tls'],
  ['app@/plant', 'b plant app plain', { PGHOST: '{home},localhost', PGPORT: '{b}' }],
  ['app@{B},{A}/frozen?target_session_attrs=read-write', 'a frozen app tls'],
  ['app@{B},{A}/frozen', 'a frozen app tls', { PGTARGETSESSIONATTRS: 'read-write' }],
  ['app@{B},{A}/plant?target_session_attrs=primary', 'b plant app plain'],
  ['app@{B},{A}/plant?target_session_attrs=prefer-standby', 'b plant app plain'],
  ['app@{B},{CLOSED}/frozen?target_session_attrs=read-write', /not read-write.*ECONNREFUSED/],
  ['app@{A}/plant?target_session_attrs=standby', /not standby/],
  ['app@{A}/plant?target_session_attrs=master', /expected one of/],
  ['tls@{B},{A}/plant', /password authentication failed/],
  ['app@{A}/plant?port={a},{b}', /port has 2 entries/],
]

/** By user. SASLprep changes the first two, and rejects the others, which PostgreSQL then takes as they are. */
const UNICODE = {
  squared: 'm²',
  hyphen: 'a\u00ADb',
  emoji: 'm²🔑',
  heart: '\u2764\uFE0F🔑',
  bidi: 'א²',
  modifier: '\u1D43',
}

const PASSWORDS: Row[] = [
  ...Object.entries(UNICODE).map(([user, PGPASSWORD]): Row => [
    `${user}@{A}/plant`,
    `a plant ${user} tls`,
    { PGPASSWORD },
  ]),
  ['emoji@{A}/plant', /password authentication failed/, { PGPASSWORD: 'm2🔑' }],
  ['slow@{A}/plant', 'a plant slow tls'],
  ['kerberos@{A}/plant', /asks for Kerberos/],
  ['kerberos@{A}/plant?sslmode=disable', /asks for Kerberos/],
  ['app:pw@{A}/plant', 'a plant app tls', { PGPASSWORD: 'wrong' }],
  ['app@{A}/plant?password=pw', 'a plant app tls', NO_PASSWORD],
  ['odd:a:b%5C#?+%20@{A}/plant', 'a plant odd tls'],
  [
    'app@{A}/plant',
    'a plant app tls',
    pgpass('#*:*:*:*:no\n*:{b}:*:*:no\n127.0.0.1:{a}:plant:app:pw\r\n*:*:*:*:no'),
  ],
  ['app@{A}/plant', 'a plant app tls', pgpass('*:*:*:*:pw:a comment')],
  ['odd@{A}/plant', 'a plant odd tls', pgpass('*:*:*:odd:a\\:b\\\\#?+ \n')],
  ['app@[::ffff:127.0.0.1]:{b}', 'b app app plain', pgpass('\\:\\:ffff\\:127.0.0.1:*:app:*:pw')],
  ['app@/plant?host={dir}', 'a plant app socket', pgpass('localhost:*:*:*:no\n{dir}:*:*:*:pw')],
  [
    'app@localhost:{a}?hostaddr=127.0.0.1',
    'a app app tls',
    pgpass('127.0.0.1:*:*:*:no\nlocalhost:*:*:*:pw'),
  ],
  ['app@{CLOSED},{B}/plant', 'b plant app plain', pgpass('*:{b}:*:*:pw\n*:*:*:*:no')],
  [
    'app@{A}/plant?passfile={home}/mine',
    'a plant app tls',
    { ...pgpass('*:*:*:*:no'), '~/mine': '*:*:*:*:pw' },
  ],
  [
    'app@{A}/plant',
    'a plant app tls',
    { ...NO_PASSWORD, '~/mine': '*:*:*:*:pw', PGPASSFILE: '{home}/mine' },
  ],
  ['app@{A}/plant', /has none for 127.0.0.1:\d+:plant:app/, pgpass('\\*:*:*:*:pw')],
  [
    'app@{A}/plant?passfile={home}/public',
    /chmod 600/,
    { ...NO_PASSWORD, '~/public': '*:*:*:*:pw' },
  ],
  ['app@{A}/plant', /asks for a password/, NO_PASSWORD],
]

const VERIFIED = 'sslmode=verify-full&sslrootcert={dir}/ca.crt'
const PROTECTION: Row[] = [
  ['app@{A}/plant?ssl=true', 'a plant app tls', { PGSSLMODE: 'disable' }],
  ['app@{B}/plant?ssl=true', /not support SSL/],
  ['app@{B}/plant?requiressl=1', /not support SSL/],
  ['app@{B}/plant', /not support SSL/, { PGREQUIRESSL: '1' }],
  ['app@{B}/plant', /not support SSL/, { PGSSLMODE: 'require' }],
  ['app@{B}/plant?ssl=1', /did you mean sslmode/],
  ['app@{B}/plant?sslMode=require', /did you mean sslmode/],
  ['app@{B}/plant?sslmode=no-verify', /expected one of/],
  ['app@{A}/plant?sslmode=disable', 'a plant app plain'],
  ['app@{A}/plant?sslmode=allow', 'a plant app plain'],
  ['tls@{A}/plant?sslmode=allow', 'a plant tls tls'],
  ['plain@{A}/plant', 'a plant plain plain'],
  ['plain@{A}/plant?sslmode=require', /pg_hba.conf rejects/],
  [`app@{A}/plant?${VERIFIED}`, 'a plant app tls'],
  [`app@localhost:{a}/plant?${VERIFIED}`, /does not match/],
  [`app@localhost:{a}/plant?${VERIFIED}&hostaddr=127.0.0.1`, /does not match/],
  [`app@localhost:{a}/plant?${VERIFIED}&sslmode=verify-ca`, 'a plant app tls'],
  [`app@{A}/plant?${VERIFIED}&sslcrl={dir}/revoked.crl`, /revoked/],
  ['app@{A}/plant?sslmode=verify-ca', /needs sslrootcert/],
  ['app@{A}/plant?sslmode=verify-full', /self-signed/],
  [
    'app@{A}/plant?sslmode=verify-full',
    'a plant app tls',
    { '~/.postgresql/root.crt': '{ca.crt}' },
  ],
  ['app@{A}/plant?sslmode=require', /self-signed/, { '~/.postgresql/root.crt': '{other.crt}' }],
  ['app@{A}/plant?sslrootcert={dir}/other.crt', 'a plant app plain'],
  [
    'cert@{A}/plant?sslcert={dir}/cert&sslkey={home}/key',
    'a plant cert tls',
    { '~/key': '{cert.key}' },
  ],
  [
    'cert@{A}/plant',
    'a plant cert tls',
    { '~/.postgresql/postgresql.crt': '{cert}', '~/.postgresql/postgresql.key': '{cert.key}' },
  ],
  [
    'cert@{A}/plant?sslcert={dir}/cert&sslkey={home}/key&sslpassword=open',
    'a plant cert tls',
    { '~/key': '{locked.key}' },
  ],
  ...['pkcs8', 'sec1'].map((type): Row => [
    `cert@{A}/plant?sslcert={dir}/cert&sslkey={dir}/${type}.der`,
    'a plant cert tls',
  ]),
  [
    'cert@{A}/plant?sslcert={dir}/cert&sslkey={home}/key&sslpassword=shut&sslmode=require',
    /sslpassword is wrong/,
    { '~/key': '{locked.key}' },
  ],
  ['cert@{A}/plant?sslcert={dir}/cert&sslkey=pkcs11:token&sslmode=require', /OpenSSL engine/],
  ['app@{A}/plant?sslrootcert={dir}/sec1.der', 'a plant app plain'],
  ['app@{A}/plant?sslmode=verify-ca&sslrootcert={dir}/sec1.der', /must be in PEM/],
  ['app@{A}/plant?ssl_min_protocol_version=tlsv1.2', 'a plant app tls'],
  [`app@db.plant:{a}/plant?${VERIFIED}&hostaddr=127.0.0.1`, 'a plant app tls'],
  [`app@a.db.plant:{a}/plant?${VERIFIED}&hostaddr=127.0.0.1`, /does not match/],
  ['app@{A}/plant?oauth_issuer=x', /oauth_issuer: hearsay does not support/],
  ['cert@{A}/plant?sslmode=require', /valid client certificate/],
  ['app@{A}/plant?sslmode=require&ssl_min_protocol_version=TLSv1.3', /protocol version/],
  ['app@{A}/plant?channel_binding=require', 'a plant app tls'],
  ['app@{B}/plant?channel_binding=require', /channel_binding/],
  ['clear@{A}/plant', /channel_binding/, { PGCHANNELBINDING: 'require' }],
  ['postgres@{A}/plant?channel_binding=require', /channel_binding/],
  ['app@{A}/plant?gssencmode=require', /gssencmode: expected/],
  [
    'app@/plant?host={dir}',
    /PGREQUIREPEER: hearsay does not support/,
    { PGREQUIREPEER: 'no such user' },
  ],
]

const HBA = `
  host all postgres 127.0.0.1/32 trust
  hostnossl all tls 127.0.0.1/32 reject
  hostssl all plain 127.0.0.1/32 reject
  hostssl all cert 127.0.0.1/32 cert
  host all kerberos 127.0.0.1/32 gss
  host all clear 127.0.0.1/32 password
  host all all 127.0.0.1/32 scram-sha-256
  local all all scram-sha-256
`
const DATABASES = ['app', 'plant', 'frozen', 'a/b #+']
const schemaOf = (server: string): string => `
  create function session() returns text language sql as $$
    select concat_ws(' ', '${server}', current_database(), current_user,
      case when ssl then 'tls' when inet_server_port() is null then 'socket' else 'plain' end, current_setting('my.note', true))
    from pg_stat_ssl where pid = pg_backend_pid() $$;
  create table hearsay (id text primary key, map text, key text, value text, key_bytes bytea, value_bytes bytea,
    time timestamptz, writer text, session text default session());
  grant all on hearsay to public`

describe('"hearsay forward" beside psql', () => {
  const daemons = new EmbeddedCluster()
  const { replace, restore } = replacements()
  const silent = createServer((socket) => socket.on('error', () => undefined).resume())
  const me = userInfo().username
  let a: Postgres
  let b: Postgres
  let daemon: Daemon
  let names: Record<string, string | number>

  before(async function () {
    if (postgresBin() === undefined) skipBecause(this, 'needs PostgreSQL')
    a = await Postgres.create()
    b = await Postgres.create()
    for (const [name, server] of Object.entries({ a, b })) {
      for (const user of new Set(['app', 'plain', 'cert', 'clear', me]))
        if (user !== 'postgres') await server.query(`create user "${user}" password 'pw'`)
      await server.query(schemaOf(name), 'template1')
      for (const database of DATABASES) await server.query(`create database "${database}"`)
    }
    await a.query(String.raw`create user tls password 'pw'; create user odd password 'a:b\#?+ '`)
    for (const [user, password] of Object.entries({ ...UNICODE, slow: slowVerifier('pw') }))
      await a.query(`create user ${user} password '${password}'`)
    await b.query('alter database frozen set default_transaction_read_only = on')
    await restartWithTls(a)
    await once(silent.listen(0, '127.0.0.1'), 'listening')
    const ports = {
      A: a.port,
      B: b.port,
      CLOSED: await freePort(),
      SILENT: (silent.address() as AddressInfo).port,
    }
    names = { a: a.port, b: b.port, me, dir: a.dir, encodedDir: encodeURIComponent(a.dir) }
    for (const [name, port] of Object.entries(ports)) names[name] = `127.0.0.1:${port}`
    daemon = await daemons.start('hub')
  })

  after(async () => {
    silent.close()
    await Promise.all([a?.close(), b?.close(), daemons.end()])
  })

  const ROWS = {
    places: PLACES,
    services: SERVICE_ROWS,
    'lists of hosts': LISTS,
    passwords: PASSWORDS,
    protection: PROTECTION,
  }
  for (const [subject, rows] of Object.entries(ROWS)) {
    describe(subject, () => {
      for (const row of rows)
        it(`postgres://${row[0]} ${JSON.stringify(row[2] ?? '')}`, () => compare(row))
    })
  }

  it('takes the socket of the distribution if no host is named', () => {
    const [server] = readSettings('postgres:///plant', {}).servers
    assert.deepEqual([server!.address, server!.port], ['/var/run/postgresql', 5432])
  })

  // psql has sslrootcert=system only since PostgreSQL 16, so the OpenSSL that it asks is the reference.
  for (const [variable, name, isTrusted] of [
    ['SSL_CERT_FILE', 'ca.crt', true],
    ['SSL_CERT_FILE', 'other.crt', false],
    ['SSL_CERT_DIR', 'hashed', true],
    ['SSL_CERT_DIR', '.', false],
  ] as const)
    it(`${isTrusted ? 'trusts' : 'distrusts'} the server with sslrootcert=system and ${variable}=${name}`, async () => {
      const env = {
        [variable]: path.join(a.dir, name),
        PATH: process.env['PATH'],
        PGPASSWORD: 'pw',
      }
      const reference = spawnSync('openssl', ['verify', path.join(a.dir, 'server.crt')], { env })
      assert.equal(reference.status === 0, isTrusted)
      const { code, err } = await forward(
        `postgres://app@${names['A']}/plant?sslrootcert=system`,
        env,
      )
      assert.equal(code === 0, isTrusted, err)
    })

  async function forward(url: string, env: NodeJS.ProcessEnv, value = 'x') {
    await daemon.put(bytes('out/1'), bytes(value))
    replace(process, 'env', { ...env, HEARSAY_FORWARD_TO: url })
    const { socket } = defaultConfig(daemons.path('hub'))
    return typingAt(socket.path)(['forward', 'out/', '--once']).finally(restore)
  }

  async function compare([rest, expected, given = {}]: Row): Promise<void> {
    const home = mkdtempSync(path.join(a.dir, 'home-'))
    const fill = (text: string): string =>
      text.replaceAll(/\{([\w.]+)\}/g, (_, name: string) =>
        name === 'home' ? home : String(names[name] ?? readFileSync(path.join(a.dir, name))),
      )
    const url = `postgres://${fill(rest)}`
    const env: NodeJS.ProcessEnv = {
      HOME: home,
      PGSYSCONFDIR: home,
      PGHOST: '127.0.0.1',
      PGPORT: String(a.port),
      PGPASSWORD: 'pw',
    }
    mkdirSync(path.join(home, '.postgresql'))
    for (const [name, text] of Object.entries(given)) {
      if (!name.startsWith('~/')) env[name] = fill(text)
      else {
        writeFileSync(path.join(home, name.slice(2)), fill(text))
        chmodSync(path.join(home, name.slice(2)), name === '~/public' ? 0o644 : 0o600)
      }
    }
    const psql = spawnSync(
      path.join(postgresBin()!, 'psql'),
      ['-XAtw', '-c', 'select session()', url],
      { env, encoding: 'utf8' },
    )
    assert.equal(
      psql.stdout.trim(),
      typeof expected === 'string' ? fill(expected) : '',
      `psql: ${psql.stderr}`,
    )

    const { code, err } = await forward(url, env, home)
    if (typeof expected !== 'string') {
      assert.match(err, expected)
      assert.ok(code !== 0 && daemon.get(bytes('out/1')) !== undefined)
      return
    }
    assert.deepEqual([code, err], [0, ''])
    const database = DATABASES.find((one) => expected.startsWith(`${one} `, 2))
    const sql = `select session from hearsay where value = '${home}'`
    const rows = await (expected.startsWith('a') ? a : b).query(sql, database)
    assert.deepEqual(rows, [{ session: psql.stdout.trim() }])
  }
})

/** What `scram_iterations = 600000` stores since PostgreSQL 16. Older servers take it too. */
function slowVerifier(password: string): string {
  const salt = randomBytes(16)
  const key = pbkdf2Sync(password, salt, 600_000, 32, 'sha256')
  const sign = (text: string): Buffer => createHmac('sha256', key).update(text).digest()
  const stored = createHash('sha256').update(sign('Client Key')).digest('base64')
  return `SCRAM-SHA-256$600000:${salt.toString('base64')}$${stored}:${sign('Server Key').toString('base64')}`
}

/** Also with a socket. The directory of the server gets the certificates that the rows name. */
async function restartWithTls(server: Postgres): Promise<void> {
  const at = (name: string): string => path.join(server.dir, name)
  const openssl = (line: string) =>
    execFileSync('openssl', line.split(' '), { cwd: server.dir, stdio: 'pipe' })
  const own = { tlsCertFile: at('server.crt'), tlsKeyFile: at('server.key') }
  const ca = { tlsCertFile: at('ca.crt'), tlsKeyFile: at('ca.key') }
  certify(ca)
  certify(own, '127.0.0.1', '*.plant', ca)
  certify({ tlsCertFile: at('other.crt'), tlsKeyFile: at('other.key') })
  certify({ tlsCertFile: at('cert'), tlsKeyFile: at('cert.key') }, '127.0.0.1', undefined, ca)
  openssl('pkey -in cert.key -aes128 -passout pass:open -out locked.key')
  openssl('pkcs8 -topk8 -nocrypt -in cert.key -outform DER -out pkcs8.der')
  openssl('ec -in cert.key -outform DER -out sec1.der')
  mkdirSync(at('hashed'))
  openssl('x509 -in ca.crt -out hashed/ca.pem')
  openssl('rehash hashed')
  writeFileSync(at('index'), '')
  writeFileSync(
    at('ca.conf'),
    '[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=1',
  )
  for (const step of ['-revoke server.crt', '-gencrl -out revoked.crl'])
    openssl(`ca -config ca.conf -cert ca.crt -keyfile ca.key ${step}`)
  writeFileSync(at('hba'), HBA)
  chmodSync(own.tlsKeyFile, 0o600)
  for (const name of ['ca.crt', 'server.crt', 'server.key', 'hba']) server.own(at(name))
  await server.stop()
  await server.start([
    'ssl=on',
    `ssl_cert_file=${own.tlsCertFile}`,
    `ssl_key_file=${own.tlsKeyFile}`,
    `ssl_ca_file=${ca.tlsCertFile}`,
    'ssl_max_protocol_version=TLSv1.2',
    `hba_file=${at('hba')}`,
    `unix_socket_directories=${server.dir}`,
  ])
}
