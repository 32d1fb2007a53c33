/** Reports the health of a leaf to its member. It sends only changes, so an idle link stays idle. */
import type { LeafProblem, MapProblem } from '../../api/daemon.ts'
import { DISK_NEARLY_FULL } from '../../api/map-health.ts'
import { REPORTED_MAP_PROBLEMS } from '../../api/problems.ts'
import type { Volume } from '../../store/disk-plan.ts'
import { formatByteSize } from '../../text/quantities.ts'
import { VERSION } from '../../version.ts'
import { runEverySecond } from '../../util/every-second.ts'
import { truncateText, encode } from '../leaf-monitoring/messages.ts'
import { readSystemClocks } from '../base/now.ts'

/** Asking for the problems checks every map. Done every second, that would be a large share of an idle leaf's CPU time. */
const PROBLEMS_EVERY_MS = 5_000
const DISK_EVERY_MS = 10_000
/** A disk is low with less free than both of these, so that a small one is not low while it is empty. */
const DISK_LOW = { bytes: 64 * 1024 * 1024, share: 1 / 4 }
/** A step of the wall clock, such as that of NTP after booting. */
const CLOCK_STEP_MS = 2_000

export interface LeafHealthReporterHost {
  problems(): readonly MapProblem[]
  /** Undefined if the disk does not tell. */
  volume(): Promise<Volume | undefined>
  /** Sends `buildReport()`. False if that must be tried again. */
  send(): boolean
}

export class LeafHealthReporter {
  readonly stop: () => void
  readonly #host: LeafHealthReporterHost
  #sent = { kinds: '', clockBase: 0 }
  #volume = { freeBytes: Infinity, totalBytes: Infinity }
  /** Monotonic; Infinity while the disk is being asked. */
  #diskDueAt = 0
  #problemsDueAt = 0

  constructor(host: LeafHealthReporterHost) {
    this.#host = host
    this.stop = runEverySecond(() => this.#sendReportIfChanged())
  }

  buildReport(): Uint8Array {
    const { wall, mono } = readSystemClocks()
    const problems = this.#collectProblems()
    this.#sent = { kinds: joinProblemKinds(problems), clockBase: wall - mono }
    return encode({ release: VERSION, clock: Math.round(wall), problems })
  }

  #sendReportIfChanged(): void {
    const { wall, mono } = readSystemClocks()
    if (mono >= this.#diskDueAt) void this.#measureDisk()
    const sent = this.#sent
    const hasStepped = Math.abs(wall - mono - sent.clockBase) >= CLOCK_STEP_MS
    if (!hasStepped && mono < this.#problemsDueAt) return
    this.#problemsDueAt = mono + PROBLEMS_EVERY_MS
    if (!hasStepped && joinProblemKinds(this.#collectProblems()) === sent.kinds) return
    if (!this.#host.send()) this.#sent = sent
  }

  async #measureDisk(): Promise<void> {
    this.#diskDueAt = Infinity
    this.#volume = (await this.#host.volume()) ?? this.#volume
    this.#diskDueAt = performance.now() + DISK_EVERY_MS
  }

  #collectProblems(): LeafProblem[] {
    const problems = this.#host.problems()
    const ofMaps = problems
      .filter(({ kind }) => REPORTED_MAP_PROBLEMS.some((reported) => reported === kind))
      .map(({ kind, names, reason }) => {
        return {
          kind,
          detail: truncateText(`map ${names.join(', ')}${reason ? `: ${reason}` : ''}`),
        }
      })
    const { freeBytes, totalBytes } = this.#volume
    if (freeBytes < Math.min(DISK_LOW.bytes, DISK_LOW.share * totalBytes))
      return [...ofMaps, { kind: 'disk-low', detail: `${formatByteSize(freeBytes)} free` }]
    if (!problems.some(({ reason }) => reason === DISK_NEARLY_FULL)) return ofMaps
    return [...ofMaps, { kind: 'disk-low', detail: 'its maps cannot grow' }]
  }
}

/** Other details may change all the time, but each new gap is news. */
function joinProblemKinds(problems: readonly LeafProblem[]): string {
  return problems.map(({ kind, detail }) => (kind === 'journal-gap' ? detail : kind)).join()
}
