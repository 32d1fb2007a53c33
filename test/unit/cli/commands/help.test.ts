/** `help` finds commands, topics and error codes. */
import assert from 'node:assert/strict'
import { TOPICS, topicText } from '../../../../src/cli/topics/index.ts'
import { formatDefinitions } from '../../../../src/cli/topics/layout.ts'
import { prompt, said } from '../../../harness/prompt.ts'
import { printed } from '../../../harness/typing.ts'

describe('"hearsay help"', () => {
  const { type, shows } = prompt()
  // Commander prints its help without waiting for the reader.
  const text = async (line: string) => printed(await type(line, { slowReader: false }))

  it('lists the commands in groups, each with its arguments', async () => {
    const all = await text('help')
    assert.match(all, /^Counters, hashes and sets:\n {2}incr <key> \[n\] /m)
    assert.match(all, /^ {2}del \[key\.\.\.\] /m)
  })

  for (const command of ['put', 'rm', 'allow add']) {
    it(`with the argument "${command}" prints the same text as "hearsay ${command} --help"`, async () => {
      const help = await text(`help ${command}`)
      assert.equal(help, await text(`${command} --help`))
      assert.match(help, /^Global Options:[^]*--socket <path>/m)
    })
  }

  it('finds a topic by its name or by a related word, case-insensitively', async () => {
    const siblings = await text('help siblings')
    assert.match(siblings, /^SIBLINGS\n/)
    await shows('help Conflict', { out: siblings })
  })

  it('has an entry for the standard terms of distributed systems', async () => {
    const expected = {
      redis: /redis-cli -s /,
      crdt: /conflict-free replicated data type/,
      'anti-entropy': /Anti-entropy finds and\sfetches/,
      partition: /DURING A PARTITION/,
      kubernetes: /statefulset\.yaml/,
      docker: /--stop-timeout/,
      upgrade: /one daemon at a time/,
      leaves: /--own-map[^]*clock-skew/,
      maps: /CHOOSE A MAP/,
      roster: /hearsay2-/,
      membership: /REPLACE A DEVICE/,
      order: /whole\sor\snot\sat\sall/,
      queries: /where-json/,
      monitoring: /\/readyz/,
      backup: /WHAT DO YOU STILL HAVE/,
      append: /RECEIPTS/,
      forward: /at\sleast\sonce/,
      systemd: /--join TICKET --service/,
      troubleshooting: /OTHER_MAP/,
      glossary: /^ {2}own map$/m,
    }
    for (const [term, answer] of Object.entries(expected))
      assert.match(await text(`help ${term}`), answer)
  })

  it('shows the command and then the topic, if a word names both', async () => {
    assert.equal(
      await text('help repair'),
      `${await text('repair --help')}\n${topicText('repair')}`,
    )
  })

  it('explains one error code with the same text as the list of all codes', async () => {
    const one = await text('help not_found')
    assert.match(one, /^NOT_FOUND\n {6}\S/)
    assert.ok((await text('help codes')).includes(one), one)
  })

  it('lists counters with the values of their labels', async () => {
    const all = await text('help metrics')
    assert.match(all, /^ {2}hearsay_\w+_total$/m)
    assert.match(all, /^ {2}hearsay_\w+_total\{\w+="[\w-]+\|.+"\}$/m)
  })

  it('suggests a similar name, or else lists the topics', async () => {
    const refusal = (rest: string) => ({
      code: 2,
      err: said(`there is no command and no topic ${rest} (BAD_ARGUMENT)`),
    })
    await shows('help siblngs', refusal('siblngs; did you mean "hearsay help siblings"?'))
    await shows(
      'help clocks of towers',
      refusal(`clocks of towers; topics: ${Object.keys(TOPICS).join(', ')}`),
    )
  })

  it('wraps lines at 80 columns, and never splits a word', () => {
    const [long, fitting] = ['x'.repeat(90), 'y'.repeat(72)]
    assert.deepEqual(formatDefinitions([['TERM', `${long} ${fitting} a b c`]]).split('\n'), [
      '  TERM',
      `      ${long}`,
      `      ${fitting} a`,
      '      b c',
    ])
  })
})
