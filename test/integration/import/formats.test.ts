/** Files whose format the user names, or that need an option. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { describeOneMap } from '../../harness/each-map.ts'
import { useFileCommands } from '../../harness/file-commands.ts'

describeOneMap('hearsay import: formats and options', (served) => {
  const { disk, hearsay } = useFileCommands(served)
  async function shown(content: string, flags = '', name = 'file') {
    writeFileSync(disk.at(name), content)
    const { code, out, err } = await hearsay(`import ~/${name} --dry-run --values ${flags}`.trim())
    return { code, err, lines: out.replaceAll('\t', '|').split('\n').slice(0, -1) }
  }

  const CONSUL = '[{"key":"city","value":"QmVybg=="}]'
  const DOCUMENTS = '---\n---\na: 1\n---\nb: 2\n---\n'
  const taken: [content: string, flags: string, lines: string[]][] = [
    [CONSUL, '--format consul', ['city|Bern']],
    [CONSUL, '--format hearsay', ['city|QmVybg==']],
    ['{"key":"a","value":"MQ=="}\n{"key":"b"}\n', '--format consul', ['a|1', 'b|']],
    [
      '[{"key":"a","value":"MQ=="},{"key":"b","flags":0,"value":"Mg=="}]',
      '--format consul',
      ['a|1', 'b|2'],
    ],
    ['[{"key":"a","value":"true"},{"key":"b","value":"blue"}]', '', ['a|true', 'b|blue']],
    ['[{"key":"YQ==","value":"MQ=="}]', '--format etcd', ['a|1']],
    ['{"header":{},"kvs":[{"key":"YQ==","value":"MQ=="}]}', '--format etcd', ['a|1']],
    ['{"name":"a","value":"1"}', '--format pairs', ['a|1']],
    ['[["a","1"]]', '--format pairs', ['a|1']],
    [
      'PING\nZADD z 1.5 m\nRPUSH l a b\nSADD s x\n',
      '--format redis',
      ['z|m|1.5', 'l|a', 'l|b', 's|x'],
    ],
    [DOCUMENTS, '--document 2', ['b|2']],
    ['a: [\n---\nb: 2\n', '--document 2', ['b|2']],
    ['k\tsize (")\nm\t27" monitor\n', '--key k', ['m|k|m', 'm|size (")|27" monitor']],
    ['key,value\na,"Heroes" by Bowie\nb,"x,""y"""\n', '', ['a|"Heroes" by Bowie', 'b|x,"y"']],
    [
      'h,size\nshirt,S\nshirt,\n',
      '--key h,size',
      ['shirt/S|h|shirt', 'shirt/S|size|S', 'shirt/|h|shirt', 'shirt/|size|'],
    ],
    ['"a,b",a,b\n1,2,3\n', '--key a,b', ['1|a,b|1', '1|a|2', '1|b|3']],
    [
      '[\n{"id":12345678901234567890,"price":1.50,"box":{"w":2},"tags":["a"],"note":null}]',
      '--key id',
      ['id|12345678901234567890', 'price|1.50', 'box/w|2', 'tags|["a"]'].map(
        (one) => `12345678901234567890|${one}`,
      ),
    ],
    [
      '{"key":"a","n":1}\n{"key":"a","n":2}\n',
      '--key key,n',
      ['a/1|key|a', 'a/1|n|1', 'a/2|key|a', 'a/2|n|2'],
    ],
    [
      '! note \\\nmy\\ name : caf\\u00e9 \\ud83d\\ude00\nurl=http\\://a #b\nlist a,\\\r\n   #b\\\\\nempty\nq=="x"\n',
      '--format properties',
      ['my name|café 😀', 'url|http://a #b', 'list|a,#b\\', 'empty|', 'q|="x"'],
    ],
  ]
  for (const [content, flags, expected] of taken) {
    it(`reads ${JSON.stringify(content.slice(0, 50))} ${flags}`, async () => {
      const { code, lines, err } = await shown(content, flags)
      assert.deepEqual([code, lines], [0, expected], err)
      assert.doesNotMatch(err, /warning/)
    })
  }

  const warned: [content: string, name: string, line: string, advice: string][] = [
    [CONSUL, 'file', 'city|QmVybg==', '--format consul'],
    ['a=caf\\u00e9\n', 'file', 'a|caf\\u00e9', '--format properties'],
    ['a="x"\n', 'app.properties', 'a|x', '--format properties'],
  ]
  for (const [content, name, line, advice] of warned) {
    it(`keeps ${line} of a ${name}, and advises ${advice}`, async () => {
      const { code, lines, err } = await shown(content, '', name)
      assert.deepEqual([code, lines], [0, [line]])
      assert.match(err, new RegExp(`warning: .*${advice}`))
    })
  }

  it('detects Java properties by the file name', async () => {
    for (const content of ['a=\\u0024{b}\n', 'a=${b}\n', 'a ${b}\n', 'c=1\na=${b}\n']) {
      const { lines, err } = await shown(content, '', 'app.properties')
      assert.equal(lines.at(-1), 'a|${b}')
      assert.doesNotMatch(err, /warning/)
    }
  })

  const refused: [content: string, flags: string, message: RegExp][] = [
    [DOCUMENTS, '', /:4: a second YAML document begins here: choose one with --document 1 to 2/],
    [DOCUMENTS, '--document 3', /it has only 2 YAML documents/],
    ['a=1\nb=C:\\users\n', '--format properties', /:2: \\u needs four hexadecimal digits/],
    ['[{"key":"a","value":"not base64!"}]', '--format consul', /"value" is not base64/],
    ['[{"key":"a","value":"MQ=="},{"key":"b","flags":0,"value":""}]', '', /add --format consul/],
    ['a=1\nmy\\ name=1\n', '', /add --format properties/],
    ['[{"sku":"a"}]', '', /--key FIELD/],
  ]
  for (const [content, flags, message] of refused) {
    it(`says ${message.source}`, async () => {
      const { code, err } = await shown(content, flags)
      assert.match(err, message)
      assert.equal(code, 1)
    })
  }
})
