/**
 * Routes that read no parameters accept any: a probe or a scraper may add its own. A parameter that works on another route is
 * different: its caller relies on an effect that it would not have. So these are refused.
 */
import type { FastifyRequest } from 'fastify'
import { HearsayError } from '../../errors.ts'

/** @param hintByParameter for each parameter that is refused, what has this effect */
export function rejectUnsupportedQueryParameters(hintByParameter: Record<string, string>) {
  return (request: FastifyRequest, _reply: unknown, done: (error?: Error) => void): void => {
    const given = Object.entries(request.query as object)
    // Database 0 is the one that every route uses anyway.
    const [name] =
      given.find(
        ([one, value]) =>
          Object.hasOwn(hintByParameter, one) && !(one === 'database' && value === '0'),
      ) ?? []
    if (name === undefined) return done()
    const [path] = request.originalUrl.split('?')
    done(new HearsayError('BAD_REQUEST', `${path} does not take ${name}: ${hintByParameter[name]}`))
  }
}
