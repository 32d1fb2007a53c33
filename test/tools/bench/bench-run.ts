/** Runs workloads: the order of the systems, the repetitions, and the summary of the figures. */
import { canPin, pinnedToOneCore } from './machine.ts'
import { quantile } from './meter.ts'
import type { Window } from './meter.ts'
import type { System } from './systems/system.ts'

export interface Measurement {
  workload: string
  setting: string
  figure: string
  unit: string
  system: string
  repetition: number
  value: number
  /** The goal for hearsay. */
  goal?: string
}

export interface Summary {
  workload: string
  setting: string
  figure: string
  unit: string
  system: string
  median: number
  min: number
  max: number
  repetitions: number
  goal?: string
}

export interface Failure {
  workload: string
  setting: string
  system: string
  repetition: number
  reason: string
}

/** Records one figure of a run. */
export interface Notes {
  (figure: string, unit: string, value: number, goal?: string): void
}

type Named = Pick<System, 'name'>

export interface Turn<S extends Named = System> {
  system: S
  repetition: number
  note: Notes
  /** Records CPU time, memory and traffic of a window. */
  costs: (window: Window, cpuGoal?: string) => void
}

export interface Workload {
  id: string
  title: string
  run(bench: Bench): Promise<void>
}

export interface Options {
  quick: boolean
  repetitions: number
  rivals: readonly System[]
  /** Whether other systems take part, if they are installed. */
  hasRivals?: boolean
  pin: boolean
  /** Called with each measurement as it is made. */
  measured(measurement: Measurement): void
  /** Called with a text for people when a new step begins. */
  progress(text: string): void
}

export class Bench {
  readonly quick: boolean
  readonly rivals: readonly System[]
  readonly hasRivals: boolean
  readonly measurements: Measurement[] = []
  readonly failures: Failure[] = []
  readonly #options: Options
  #workload: Workload | undefined

  constructor(options: Options) {
    this.#options = options
    this.quick = options.quick
    this.rivals = options.rivals
    this.hasRivals = options.hasRivals ?? false
  }

  /** `quick` in a quick run, otherwise `full`. */
  size<T>(quick: T, full: T): T {
    return this.quick ? quick : full
  }

  /** Those of the named systems that take part, and other builds of hearsay. */
  rivalsAmong(...names: string[]): System[] {
    return this.rivals.filter(({ name, isHearsay }) => isHearsay === true || names.includes(name))
  }

  progress(text: string): void {
    this.#options.progress(text)
  }

  async run(workload: Workload): Promise<void> {
    this.#workload = workload
    try {
      await workload.run(this)
    } catch (error) {
      this.#failed('outside its turns', 'hearsay', 0, error)
    }
  }

  /** In each repetition every system has one turn. If the machine becomes slower, this affects all of them. */
  async alternate<S extends Named>(
    setting: string,
    systems: readonly S[],
    work: (turn: Turn<S>) => Promise<void>,
  ): Promise<void> {
    for (let repetition = 1; repetition <= this.#options.repetitions; repetition++) {
      for (const system of systems) await this.#turn(setting, system, repetition, work)
    }
  }

  /** One turn, for figures that hardly differ between repetitions. */
  async once<S extends Named>(
    setting: string,
    system: S,
    work: (turn: Turn<S>) => Promise<void>,
  ): Promise<void> {
    await this.#turn(setting, system, 1, work)
  }

  /** Like `alternate`, once on all cores and once with everything on one core. */
  async alternatePlaced<S extends System>(
    setting: string,
    systems: readonly S[],
    work: (turn: Turn<S>) => Promise<void>,
  ): Promise<void> {
    const pin = this.#options.pin && canPin()
    for (let repetition = 1; repetition <= this.#options.repetitions; repetition++) {
      for (const system of systems) {
        await this.#turn(setting, system, repetition, work)
        if (!pin) continue
        await pinnedToOneCore(() =>
          this.#turn(`${setting}, all on one core`, system, repetition, work),
        )
      }
    }
  }

  async #turn<S extends Named>(
    setting: string,
    system: S,
    repetition: number,
    work: (turn: Turn<S>) => Promise<void>,
  ): Promise<void> {
    const workload = this.#workload!.id
    const of = `${repetition}/${this.#options.repetitions}`
    this.#options.progress(`${workload}  ${setting}  ${system.name}  ${of}`)
    const note = this.#notes(setting, system.name, repetition)
    const costs = (window: Window, cpuGoal?: string): void => {
      note('CPU of all processes', 's', window.cpuSeconds, cpuGoal)
      note('CPU of the driver', 's', window.driverCpuSeconds)
      note('peak memory of one process', 'MiB', window.peakMiB)
    }
    try {
      await work({ system, repetition, note, costs })
    } catch (error) {
      this.#failed(setting, system.name, repetition, error)
    }
  }

  #notes(setting: string, system: string, repetition: number): Notes {
    const workload = this.#workload!.id
    return (figure, unit, value, goal) => {
      const measurement: Measurement = {
        workload,
        setting,
        figure,
        unit,
        system,
        repetition,
        value,
        ...(goal === undefined ? {} : { goal }),
      }
      this.measurements.push(measurement)
      this.#options.measured(measurement)
    }
  }

  /** Records figures of hearsay outside of a turn. */
  notes(setting: string): Notes {
    return this.#notes(setting, 'hearsay', 1)
  }

  /** Records how many times another system's median hearsay's is, if both were measured in the running workload. */
  compare(setting: string, figure: string, than: string, goal: string): void {
    const summaries = summarise(
      this.measurements.filter(
        (one) =>
          one.workload === this.#workload!.id && one.setting === setting && one.figure === figure,
      ),
    )
    const own = summaries.find(({ system }) => system === 'hearsay')
    const other = summaries.find(({ system }) => system === than)
    if (own === undefined || other === undefined) return
    this.notes(setting)(`${figure}, times ${than}`, '', own.median / other.median, goal)
  }

  #failed(setting: string, system: string, repetition: number, error: unknown): void {
    const reason = error instanceof Error ? (error.stack ?? error.message) : String(error)
    this.failures.push({ workload: this.#workload!.id, setting, system, repetition, reason })
  }
}

export function summarise(measurements: readonly Measurement[]): Summary[] {
  const groups = Map.groupBy(measurements, (m) =>
    [m.workload, m.setting, m.figure, m.system].join(),
  )
  return [...groups.values()].map((group) => {
    const values = group.map((m) => m.value)
    const { workload, setting, figure, unit, system, goal } = group[0]!
    return {
      workload,
      setting,
      figure,
      unit,
      system,
      median: quantile(values, 0.5),
      min: Math.min(...values),
      max: Math.max(...values),
      repetitions: values.length,
      ...(goal === undefined ? {} : { goal }),
    }
  })
}
