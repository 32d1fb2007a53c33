/** hearsay as a store of documents. It is started as a user would, so without the compile cache of the tests. */
import assert from 'node:assert/strict'
import { PROJECT_ROOT } from '../../../harness/daemons.ts'
import { USER_STATE } from '../../../harness/user-secret.ts'
import { Http } from './document-store.ts'
import type { DocumentStore, Site } from './document-store.ts'
import { Server } from './server.ts'
import type { System } from './system.ts'

const linesOf = (answer: string): string[] => answer.trimEnd().split('\n')

function start(root: string, announcedPort: number, flags: Record<string, string>): Site {
  const environment = { ...USER_STATE, HEARSAY_ANNOUNCE: `127.0.0.1:${announcedPort}` }
  const server = new Server(`${root}/bin/hearsayd`, (data) => ({ '--data': data, ...flags }), [
    'env',
    '-i',
    ...Object.entries(environment).map((variable) => variable.join('=')),
    process.execPath,
  ])
  const http = new Http({ socketPath: `${server.data}/hearsay.sock` })
  return {
    server,
    open: () => http.ask('GET', '/v1/id'),
    put: ({ key, json }) => http.ask('PUT', `/v1/keys/${key}`, json),
    get: (key) => http.ask('GET', `/v1/keys/${key}`),
    async load(documents) {
      const puts = documents.map(({ key, json }) => JSON.stringify({ op: 'put', key, value: json }))
      const answer = await http.ask('POST', '/v1/write', puts.join('\n'), 'application/x-ndjson')
      const written = linesOf(answer).filter((line) => line.includes('"written"'))
      assert.equal(written.length, documents.length)
    },
    async count() {
      const last = linesOf(await http.ask('GET', '/v1/keys?count=true')).at(-1)!
      return (JSON.parse(last) as { count: number }).count
    },
    index: () => Promise.resolve(),
    async find(field, value) {
      const filter = `where-json=${encodeURIComponent(`${field}=${value}`)}`
      const answer = await http.ask('GET', `/v1/keys?prefix=products/&values=true&${filter}`)
      return linesOf(answer).filter((line) => 'key' in (JSON.parse(line) as object)).length
    },
    feed: () => http.send('GET', '/v1/watch'),
  }
}

export function asDocumentStore({
  name,
  root = PROJECT_ROOT,
}: Pick<System, 'name' | 'root'>): DocumentStore {
  return {
    name,
    startHub: (port, relayPort) => start(root, relayPort, { '--listen': `127.0.0.1:${port}` }),
    // The shop announces a closed port, so that the hub cannot dial it past the relay.
    startShop: (port, relayPort) =>
      start(root, 1, { '--listen': `127.0.0.1:${port}`, '--bootstrap': `127.0.0.1:${relayPort}` }),
  }
}
