/** Files whose format the user names, or that need an option. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { describeOneMap } from '../../harness/each-map.ts'
import { useFileCommands } from '../../harness/file-commands.ts'

describeOneMap('hearsay import', (served) => {
  const { disk, hearsay } = useFileCommands(served)
  async function shown(content: string, flags = '', name = 'file') {
    writeFileSync(disk.at(name), content)
    const { code, out, err } = await hearsay(`import ~/${name} --dry-run --values ${flags}`.trim())
    return { code, err, lines: out.replaceAll('\t', '|').split('\n').slice(0, -1) }
  }

  const CONSUL = '[{"key":"city","value":"QmVybg=="}]'
  const DOCUMENTS = '---\n---\na: 1\n---\nb: 2\n---\n'
  const taken: [what: string, content: string, flags: string, lines: string[]][] = [
    ['a Consul export, decoding base64', CONSUL, '--format consul', ['city|Bern']],
    ['base64-like values literally', CONSUL, '--format hearsay', ['city|QmVybg==']],
    [
      'Consul JSON Lines with a missing value',
      '{"key":"a","value":"MQ=="}\n{"key":"b"}\n',
      '--format consul',
      ['a|1', 'b|'],
    ],
    [
      'a Consul export in which only some entries have flags',
      '[{"key":"a","value":"MQ=="},{"key":"b","flags":0,"value":"Mg=="}]',
      '--format consul',
      ['a|1', 'b|2'],
    ],
    [
      'a JSON array of plain values without mistaking them for base64',
      '[{"key":"a","value":"true"},{"key":"b","value":"blue"}]',
      '',
      ['a|true', 'b|blue'],
    ],
    [
      'an array of etcd key-value pairs',
      '[{"key":"YQ==","value":"MQ=="}]',
      '--format etcd',
      ['a|1'],
    ],
    [
      'an etcd range response',
      '{"header":{},"kvs":[{"key":"YQ==","value":"MQ=="}]}',
      '--format etcd',
      ['a|1'],
    ],
    ['a name-value object', '{"name":"a","value":"1"}', '--format pairs', ['a|1']],
    ['an array of two-element arrays', '[["a","1"]]', '--format pairs', ['a|1']],
    [
      'inline Redis commands',
      'PING\nZADD z 1.5 m\nRPUSH l a b\nSADD s x\n',
      '--format redis',
      ['z|m|1.5', 'l|a', 'l|b', 's|x'],
    ],
    ['the selected YAML document, not counting empty ones', DOCUMENTS, '--document 2', ['b|2']],
    [
      'the selected YAML document after a malformed one',
      'a: [\n---\nb: 2\n',
      '--document 2',
      ['b|2'],
    ],
    [
      'TSV with literal quotes',
      'k\tsize (")\nm\t27" monitor\n',
      '--key k',
      ['m|k|m', 'm|size (")|27" monitor'],
    ],
    [
      'CSV with stray and escaped quotes',
      'key,value\na,"Heroes" by Bowie\nb,"x,""y"""\n',
      '',
      ['a|"Heroes" by Bowie', 'b|x,"y"'],
    ],
    [
      'CSV with an empty cell in a composite key',
      'h,size\nshirt,S\nshirt,\n',
      '--key h,size',
      ['shirt/S|h|shirt', 'shirt/S|size|S', 'shirt/|h|shirt', 'shirt/|size|'],
    ],
    [
      'CSV whose key column has a comma in its name',
      '"a,b",a,b\n1,2,3\n',
      '--key a,b',
      ['1|a,b|1', '1|a|2', '1|b|3'],
    ],
    [
      'JSON objects as hashes, keeping numbers exact',
      '[\n{"id":12345678901234567890,"price":1.50,"box":{"w":2},"tags":["a"],"note":null}]',
      '--key id',
      ['id|12345678901234567890', 'price|1.50', 'box/w|2', 'tags|["a"]'].map(
        (one) => `12345678901234567890|${one}`,
      ),
    ],
    [
      'JSON Lines with a composite key',
      '{"key":"a","n":1}\n{"key":"a","n":2}\n',
      '--key key,n',
      ['a/1|key|a', 'a/1|n|1', 'a/2|key|a', 'a/2|n|2'],
    ],
    ['a .env file that begins like bzip2', 'BZh=1\n', '', ['BZh|1']],
    ['a .env file that begins like a snapshot', 'REDIS6379_HOST=a\n', '', ['REDIS6379_HOST|a']],
    [
      'Java properties with escapes and continuation lines',
      '! note \\\nmy\\ name : caf\\u00e9 \\ud83d\\ude00\nurl=http\\://a #b\nlist a,\\\r\n   #b\\\\\nempty\nq=="x"\n',
      '--format properties',
      ['my name|café 😀', 'url|http://a #b', 'list|a,#b\\', 'empty|', 'q|="x"'],
    ],
  ]
  for (const [what, content, flags, expected] of taken) {
    it(`reads ${what} (${flags || 'no flags'})`, async () => {
      const { code, lines, err } = await shown(content, flags)
      assert.deepEqual([code, lines], [0, expected], err)
      assert.doesNotMatch(err, /warning/)
    })
  }

  const warned: [what: string, content: string, name: string, line: string, advice: string][] = [
    ['a quoted value in a .properties file', 'a="x"\n', 'app.properties', 'a|"x"', '--format env'],
    ['values that look like base64', CONSUL, 'file', 'city|QmVybg==', '--format consul'],
    [
      'a Unicode escape in NAME=value lines',
      'a=caf\\u00e9\n',
      'file',
      'a|caf\\u00e9',
      '--format properties',
    ],
  ]
  for (const [what, content, name, line, advice] of warned) {
    it(`succeeds but suggests "${advice}" for ${what}`, async () => {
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
    assert.deepEqual((await shown('a="x"\n', '--format env', 'app.properties')).lines, ['a|x'])
  })

  const refused: [what: string, content: string, flags: string, message: RegExp][] = [
    [
      'several YAML documents without --document',
      DOCUMENTS,
      '',
      /:4: a second YAML document begins here: choose one with --document 1 to 2/,
    ],
    [
      'a --document number beyond the last YAML document',
      DOCUMENTS,
      '--document 3',
      /it has only 2 YAML documents/,
    ],
    [
      'a malformed Unicode escape in Java properties',
      'a=1\nb=C:\\users\n',
      '--format properties',
      /:2: \\u needs four hexadecimal digits/,
    ],
    [
      'a Consul value that is not base64',
      '[{"key":"a","value":"not base64!"}]',
      '--format consul',
      /"value" is not base64/,
    ],
    [
      'an ambiguous Consul export without --format consul',
      '[{"key":"a","value":"MQ=="},{"key":"b","flags":0,"value":""}]',
      '',
      /add --format consul/,
    ],
    [
      'a .env file that uses Java properties escapes, and suggests --format properties',
      'a=1\nmy\\ name=1\n',
      '',
      /add --format properties/,
    ],
    ['JSON objects that have no key field, without --key', '[{"sku":"a"}]', '', /--key FIELD/],
  ]
  for (const [what, content, flags, message] of refused) {
    it(`rejects ${what}`, async () => {
      const { code, err } = await shown(content, flags)
      assert.match(err, message)
      assert.equal(code, 1)
    })
  }
})
