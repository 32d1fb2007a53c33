/**
 * The share of libuv's thread pool that named maps may occupy.
 *
 * The pool serves its queue in order of arrival, and an fsync holds its thread. So the disk work of
 * named maps queues here instead, and one thread stays free for `default`, the roster and DNS. The
 * pool belongs to the process, and so does this queue.
 */
import PQueue from 'p-queue'

/** libuv's own default. */
const POOL_THREADS = 4

const threads = Number.parseInt(process.env['UV_THREADPOOL_SIZE'] ?? '', 10) || POOL_THREADS
const queue = new PQueue({ concurrency: Math.max(1, threads - 1) })
let completedAt = 0
queue.addEventListener('next', () => (completedAt = performance.now()))

/** Monotonic time when a task last ended. */
export const lastIoAt = (): number => completedAt

/** Runs a task that uses one thread at a time. It must not wait for another such task. */
export type IoQueue = <T>(task: () => Promise<T>) => Promise<T>

export const queueIo: IoQueue = (task) => queue.add(task)

/** For a task that commits wait for. */
export const queuePriorityIo: IoQueue = (task) => queue.add(task, { priority: 1 })
