/** `hearsay doctor` with real daemons: its exit code, its JSON, and the problems that it finds. */
import assert from 'node:assert/strict'
import { bytes, freePort, linked, until, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { Home } from '../../harness/cli.ts'
import type { Finding } from '../../../src/api/web-ui.ts'

const SIBLINGS_MAX = 5

describe('hearsay doctor against real daemons', () => {
  const fleet = useFleet()
  let home: Home

  beforeEach(() => {
    home = new Home()
  })
  afterEach(() => home.close())

  interface Told {
    code: number | null
    well: boolean
    findings: Finding[]
  }

  async function doctor({ socket }: TestDaemon): Promise<Told> {
    const { code, out, err } = await home.hearsay('--json', '--socket', socket, 'doctor')
    assert.equal(err, '')
    const told = JSON.parse(out) as Omit<Told, 'code'>
    assert.equal(code, told.well ? 0 : 1)
    assert.equal(
      told.well,
      told.findings.every(({ level }) => level !== 'problem'),
    )
    return { code, ...told }
  }

  const finding = ({ findings }: Told, name: string) => findings.find(({ check }) => check === name)

  it('reports no problem for a fleet that agrees, in text and in JSON', async () => {
    const [a, b] = await fleet().startMany(2)
    await a!.client.put(bytes('k'), bytes('v'))
    await until('b to be well', async () => (await doctor(b!)).well)
    const { out } = await until('b to be well in text', async () => {
      const ran = await home.hearsay('--socket', b!.socket, 'doctor')
      return ran.code === 0 && ran
    })
    assert.match(out, /^ok +store +works, /)
    assert.match(out, /\n\nAll is well\.\n$/)
  })

  it('reports an unresponsive peer until it responds again', async () => {
    const [a, b] = await fleet().startMany(2)
    b!.pause()
    const told = await until('the doctor to notice', async () => {
      const answers = finding(await doctor(a!), 'answers')
      return answers?.level === 'problem' && answers
    })
    assert.match(told.text, /^No answer from b\./)
    b!.resume()
    await until('the doctor to be content', async () => (await doctor(a!)).well)
  })

  it('reports a key at the sibling limit until the siblings are merged', async () => {
    const limits = { siblings: SIBLINGS_MAX }
    const a = await fleet().start({ settings: { limits } })
    const { token } = await a.client.put(bytes('crowded'), bytes('0'))
    await a.client.put(bytes('quiet'), bytes('0'))
    // Each of them has seen the first value, but none of the others.
    for (let i = 1; i <= SIBLINGS_MAX; i++) {
      await a.client.put(bytes('crowded'), bytes(String(i)), { token })
    }
    const told = await doctor(a)
    const { level, text } = finding(told, 'siblings')!
    assert.equal(level, 'problem')
    assert.match(text, /^1 key near the limit of 5 concurrent values: crowded \(5\)\./)
    await a.client.put(bytes('crowded'), bytes('merged'))
    assert.equal(finding(await doctor(a), 'siblings')?.level, 'ok')
  })

  it('reports an unreachable bootstrap address as a note, and as a problem if all are unreachable', async () => {
    const nobody = `/ip4/127.0.0.1/tcp/${await freePort()}`
    const a = await fleet().start()
    const b = await fleet().start({ settings: { bootstrap: [a.address, nobody] } })
    await linked([a, b])
    const told = await until('b to be well', async () => {
      const now = await doctor(b)
      return now.well && now
    })
    const { level, text } = finding(told, 'bootstrap')!
    assert.equal(level, 'note')
    assert.ok(text.includes(`${nobody}: nothing listens there. The others can be reached`), text)
    await a.stop()
    const alone = await until('a to be missed', async () => {
      const now = await doctor(b)
      return finding(now, 'bootstrap')?.level === 'problem' && now
    })
    assert.match(finding(alone, 'bootstrap')?.text ?? '', /No bootstrap address can be reached/)
  })
})
