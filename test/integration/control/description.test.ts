/** The API description is complete enough to generate a client. `openapi.test.ts` checks that it is true. */
import assert from 'node:assert/strict'
import { routesOf } from '../../harness/description.ts'
import { describeOneMap } from '../../harness/each-map.ts'

interface Schema {
  $ref?: string
  type?: string
  anyOf?: Schema[]
  properties?: Record<string, Schema>
  required?: string[]
  additionalProperties?: boolean
}
interface Body {
  content?: Record<string, { schema: Schema }>
}
interface Operation {
  operationId?: string
  parameters?: { name: string; in: string }[]
  summary?: string
  requestBody?: Body
  responses: Record<string, Body>
}
interface Description {
  paths: Record<string, Record<string, Operation>>
  components: { schemas: Record<string, Schema> }
}

function isTyped({ content = {} }: Body): boolean {
  const schemas = Object.values(content).map(({ schema }) => schema)
  return (
    schemas.length > 0 &&
    schemas.every(({ $ref, type, anyOf }) => ($ref ?? type ?? anyOf) !== undefined)
  )
}

describeOneMap('control API: the API description', (served) => {
  let description: Description
  before(async () => {
    description = (await served.client.openapi()) as unknown as Description
  })

  function requestsWith(holds: (operation: Operation) => boolean): string[] {
    return routesOf(description.paths).flatMap(([route, operations]) =>
      Object.entries(operations)
        .filter(([, one]) => holds(one))
        .map(([method]) => `${method} ${route}`),
    )
  }

  it('has a unique operation id for every route, and lists its path parameters', () => {
    const ids = Object.entries(description.paths).flatMap(([route, operations]) =>
      Object.values(operations).map(({ operationId = '', parameters = [] }) => {
        const named = parameters.filter((one) => one.in === 'path').map(({ name }) => `{${name}}`)
        assert.deepEqual(named, route.match(/\{\w+\}/g) ?? [], route)
        assert.match(operationId, /^[a-z]+[A-Z][A-Za-z]+$/)
        return operationId
      }),
    )
    assert.equal(new Set(ids).size, ids.length)
    for (const id of ['getKeys', 'getKey', 'putKeyInMap', 'getLastHour', 'postRosterTickets'])
      assert.ok(ids.includes(id), id)
    assert.ok(!ids.includes('postLeaveInMap'))
  })

  it('has a summary for every route', () => {
    assert.deepEqual(
      requestsWith(({ summary }) => summary === undefined),
      [],
    )
  })

  it('has a schema for every request and response body', () => {
    assert.deepEqual(
      requestsWith(({ responses }) => !Object.values(responses).every(isTyped)),
      [],
    )
    assert.deepEqual(requestsWith(({ requestBody }) => isTyped(requestBody ?? {})).sort(), [
      'post /v1/allow',
      'post /v1/append',
      'post /v1/batch',
      'post /v1/peers',
      'post /v1/read',
      'post /v1/removals',
      'post /v1/repair',
      'post /v1/roster',
      'post /v1/roster/admin-key',
      'post /v1/roster/drops',
      'post /v1/roster/grants',
      'post /v1/roster/maps',
      'post /v1/roster/recovery-key',
      'post /v1/roster/removals',
      'post /v1/roster/resyncs',
      'post /v1/roster/review',
      'post /v1/roster/tickets',
      'post /v1/write',
      'put /v1/keys/{key}',
    ])
  })

  it('has the response and the errors of every route', () => {
    assert.deepEqual(
      requestsWith(
        ({ responses }) => !['200', '4XX', '5XX'].every((status) => status in responses),
      ),
      [],
    )
  })

  it('lists the fields of each object, and which are required', () => {
    const {
      properties = {},
      required,
      additionalProperties,
    } = description.components.schemas['Change']!
    const types = Object.entries(properties).map(
      ([name, { type = 'choice' }]) => `${name}: ${type}`,
    )
    assert.deepEqual(
      { types, required, additionalProperties },
      {
        types: [
          'key: string',
          'keyBase64: string',
          'map: string',
          'token: string',
          'siblings: array',
          'cursor: string',
          'notice: choice',
          'order: choice',
        ],
        required: ['siblings'],
        additionalProperties: false,
      },
    )
  })
})
