/**
 * CouchDB: two single nodes, and a continuous replication in each direction, which the shop runs. It fsyncs before it answers.
 * Its schedulers do not wait busily, which would count against it on shared cores, and its replicator starts without a delay.
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { Http } from './document-store.ts'
import type { DocumentStore, Site } from './document-store.ts'
import { Server } from './server.ts'

const ADMIN = 'bench:bench'
const JSON_TYPE = 'application/json'
const BULK_DOCUMENTS = 2_000
const VM_ARGS =
  '-kernel error_logger silent +SDio 16 +Bd -noinput +sbwt none +sbwtdcpu none +sbwtdio none'

const settings = (directory: string, port: number): string => `
[couchdb]
single_node = true
database_dir = ${directory}
view_index_dir = ${directory}
[chttpd]
port = ${port}
[admins]
${ADMIN.replace(':', ' = ')}
[log]
level = error
[replicator]
startup_jitter = 1
cluster_start_period = 0
cluster_quiet_period = 0
`

function start(root: string, port: number, hubPort?: number): Site {
  const directory = mkdtempSync(path.join(tmpdir(), 'couchdb-'))
  writeFileSync(`${directory}/vm.args`, VM_ARGS)
  writeFileSync(`${directory}/local.ini`, settings(directory, port))
  const server = new Server(`${root}/bin/couchdb`, () => ({}), [
    'env',
    `COUCHDB_ARGS_FILE=${directory}/vm.args`,
    `COUCHDB_INI_FILES=${root}/etc/default.ini ${directory}/local.ini`,
  ])
  const http = new Http({ host: '127.0.0.1', port, auth: ADMIN })
  const post = (to: string, body: object) => http.ask('POST', to, JSON.stringify(body), JSON_TYPE)
  return {
    server,
    async open() {
      await http.ask('GET', '/_replicator')
      await http.ask('GET', '/db').catch(() => http.ask('PUT', '/db'))
      if (hubPort === undefined) return
      const [hub, shop] = [hubPort, port].map((one) => `http://${ADMIN}@127.0.0.1:${one}/db`)
      await post('/_replicator', { source: hub, target: shop, continuous: true })
      await post('/_replicator', { source: shop, target: hub, continuous: true })
    },
    put: ({ key, json }) => http.ask('PUT', `/db/${encodeURIComponent(key)}`, json, JSON_TYPE),
    get: (key) => http.ask('GET', `/db/${encodeURIComponent(key)}`),
    async load(documents) {
      const all = documents.map(({ key, json }) => ({ _id: key, ...(JSON.parse(json) as object) }))
      for (let at = 0; at < all.length; at += BULK_DOCUMENTS)
        await post('/db/_bulk_docs', { docs: all.slice(at, at + BULK_DOCUMENTS) })
    },
    count: async () =>
      (JSON.parse(await http.ask('GET', '/db')) as { doc_count: number }).doc_count,
    index: (field) => post('/db/_index', { index: { fields: [field] } }),
    async find(field, value) {
      const answer = await post('/db/_find', { selector: { [field]: value }, limit: 1e6 })
      return (JSON.parse(answer) as { docs: unknown[] }).docs.length
    },
    feed: () => http.send('GET', '/db/_changes?feed=continuous&since=now&heartbeat=1000'),
  }
}

/** Empty unless `couchdb` is on the `PATH`. */
export function couchdb(): (DocumentStore & { version: string; durability: string })[] {
  const program = spawnSync('sh', ['-c', 'command -v couchdb'], { encoding: 'utf8' }).stdout.trim()
  if (program === '') return []
  const root = path.resolve(realpathSync(program), '../..')
  return [
    {
      name: 'CouchDB',
      version: readFileSync(`${root}/releases/start_erl.data`, 'utf8').trim().split(' ')[1]!,
      durability: 'on the disk (fsync) of the node that took it',
      startHub: (port) => start(root, port),
      startShop: (port, relayPort) => start(root, port, relayPort),
    },
  ]
}
