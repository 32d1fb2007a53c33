/** Mutations of the rules of sessions (docs/internals/sessions.md). */
import type { Mutation } from './rules.ts'

export const SESSION_MUTATIONS: readonly Mutation[] = [
  {
    name: 'S1',
    test: 'convergence/sessions',
    what: 'a daemon includes every position of its earlier runs',
    file: 'convergence/own-position.js',
    find: `position.run === run`,
    replace: `true`,
  },
  {
    name: 'S1 items',
    what: 'the digest of a position covers the context, but not the items',
    file: 'convergence/own-position.js',
    find: `this.#hashOf(content,`,
    replace: `this.#hashOf(toBinaryString(context.hash()),`,
  },
  {
    name: 'S2',
    what: 'a session is served as soon as a neighbour includes its position',
    file: 'convergence/session-waits.js',
    find: `wait.asked.includes = true;`,
    replace: `this.#end(wait, true);`,
  },
  {
    name: 'S3',
    test: 'convergence/sessions',
    what: "a session is served without its issuer's own writes",
    file: 'convergence/session-waits.js',
    find: ` || this.#lacksWriteOfIssuer(wait))`,
    replace: `)`,
  },
  {
    name: 'S3 writers',
    test: 'convergence/sessions',
    what: 'an absent issuer is left out although it expected other writers',
    file: 'convergence/own-position.js',
    find: `ids.sort().join('')`,
    replace: `''`,
  },
]
