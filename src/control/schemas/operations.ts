/** What the OpenAPI document derives from the routes: operation ids, and the paths of named maps. */
import { isMapScopedPath, isSessionPath } from '../format/map-path.ts'

interface Operation {
  parameters?: object[]
}

export type Paths = Record<string, Record<string, Operation>>

const MAP_PARAMETER = {
  name: 'map',
  in: 'path',
  required: true,
  description: 'the name of a map; a listing and a watch also take a pattern that ends with *',
  schema: { type: 'string' },
}

const SESSION_PARAMETER = {
  name: 'Hearsay-Session',
  in: 'header',
  required: false,
  description:
    '`new`, or a session token: first wait until this daemon has all that the session has written or seen. The response has the next token',
  schema: { type: 'string' },
}

const SESSION_FLAGS = Object.entries({
  'Hearsay-Allow-Behind':
    '`true`: if the daemon cannot catch up with the session in 250 ms, a read gets what it has, with Hearsay-Behind',
  'Hearsay-Allow-Write-Behind':
    '`true`: the same for a write, which may then leave a sibling beside an earlier write of the session',
  'Hearsay-Token-In-Body':
    '`true`: a long response of a session ends with its exact token, as the line {"session":TOKEN} or the field of a page',
}).map(([name, description]) => ({ ...SESSION_PARAMETER, name, description }))

/**
 * Generated clients have a function for each id, so this rule does not change. The id is the method
 * and the words of the path, where a parameter replaces its collection: `GET /v1/keys` is `getKeys`,
 * and `GET /v1/keys/{key}` is `getKey`.
 */
function operationId(method: string, path: string): string {
  const words = path.replace(/^\/v1/, '').replaceAll(/[^/]+\/\{(\w+)\}/g, '$1')
  return method + words.replaceAll(/\W+(\w)/g, (_, first: string) => first.toUpperCase())
}

export function expandOpenApiPaths(paths: Paths): Paths {
  const all: Paths = {}
  for (const [path, operations] of Object.entries(paths)) {
    for (const [method, declared] of Object.entries(operations)) {
      const operation = isSessionPath(path)
        ? {
            ...declared,
            parameters: [...(declared.parameters ?? []), SESSION_PARAMETER, ...SESSION_FLAGS],
          }
        : declared
      const id = operationId(method, path)
      const add = (at: string, one: object): void => void ((all[at] ??= {})[method] = one)
      add(path, { operationId: id, ...operation })
      if (!isMapScopedPath(path)) continue
      const parameters = [MAP_PARAMETER, ...(operation.parameters ?? [])]
      const inMap = { operationId: `${id}InMap`, ...operation, parameters }
      add(path.replace('/v1', '/v1/maps/{map}'), inMap)
    }
  }
  return all
}
