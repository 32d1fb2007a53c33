/** A disk that does not complete its commits, for the daemons in the process of the test. */
import { ClassicLevel } from 'classic-level'
import { useReplacements } from './replacements.ts'

interface Batch {
  write(options: object): Promise<void>
}

/**
 * Call it in a `describe`. The function that it returns blocks all commits, and returns a function
 * that releases them. The end of the test also releases them.
 */
export function useHeldCommits(): () => () => void {
  const replace = useReplacements()
  let release = (): void => {}
  afterEach(() => release())
  return () => {
    const released = new Promise<void>((resolve) => (release = resolve))
    const begin = Reflect.get(ClassicLevel.prototype, 'batch') as () => Batch
    replace(ClassicLevel.prototype, 'batch', function (this: ClassicLevel) {
      const batch = begin.call(this)
      const write = batch.write.bind(batch)
      batch.write = (options) => released.then(() => write(options))
      return batch
    })
    return release
  }
}
