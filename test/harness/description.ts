/** For tests that go through every route of the OpenAPI description. */

/** Without the paths of named maps, which are the same routes again. */
export function routesOf<T>(paths: Record<string, T>): [route: string, operations: T][] {
  return Object.entries(paths).filter(([route]) => !route.startsWith('/v1/maps/{map}/'))
}
