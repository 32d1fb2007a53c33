/** What `hearsay doctor` says, with what to do. */
import { usePolling } from '../hooks.ts'
import { fetchFindings } from '../server.ts'
import { Sign } from '../signs.tsx'

const EVERY_MS = 15_000
const LEVELS = { ok: 'good', note: 'quiet', problem: 'bad' } as const

export function Findings() {
  const { value: all, again } = usePolling(fetchFindings, EVERY_MS)
  if (all === undefined) return null
  const problems = all.filter(({ level }) => level === 'problem')
  const notes = all.filter(({ level }) => level === 'note')
  const fine = all.filter(({ level }) => level === 'ok')
  return (
    <section class="panel findings">
      <h3>
        Doctor{' '}
        <span class="count">{problems.length === 0 ? 'nothing to do' : problems.length}</span>
        <button type="button" class="plain" onClick={again}>
          Check again
        </button>
      </h3>
      <List findings={[...problems, ...notes]} />
      <details>
        <summary>{fine.length} checks are fine</summary>
        <List findings={fine} />
      </details>
    </section>
  )
}

function List({ findings: some }: { findings: Awaited<ReturnType<typeof fetchFindings>> }) {
  return (
    <ul>
      {some.map(({ check, level, text }) => (
        <li key={check}>
          <Sign level={LEVELS[level]} />
          <strong>{check}</strong>
          <span>{text}</span>
        </li>
      ))}
    </ul>
  )
}
