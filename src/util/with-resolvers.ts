/**
 * Node 20 lacks `Promise.withResolvers`, which libp2p needs. This module adds it if it is missing, and everything that
 * loads libp2p imports this module first. A package with all such functions would be a sixth of the installation.
 */
interface Resolvers<T> {
  promise: Promise<T>
  resolve: (value: T | PromiseLike<T>) => void
  reject: (reason?: unknown) => void
}

/** As in ECMAScript 2024, also for subclasses. */
function withResolvers<T>(this: PromiseConstructor): Resolvers<T> {
  let resolve: Resolvers<T>['resolve'] | undefined
  let reject: Resolvers<T>['reject'] | undefined
  const promise = new this<T>((...functions) => ([resolve, reject] = functions))
  return { promise, resolve: resolve!, reject: reject! }
}

if (!('withResolvers' in Promise)) {
  Object.defineProperty(Promise, 'withResolvers', {
    value: withResolvers,
    configurable: true,
    writable: true,
  })
}
