/** The bytes of an export, however they are chunked, and the failure that may be its last line. */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import * as fc from 'fast-check'

import { throwOnTrailingError } from '../../../src/control/client/exported-bytes.ts'
import { collect, utf8 } from '../../harness/control.ts'

describe('the byte stream of an export', () => {
  const lines = fc.array(fc.constantFrom('{"key":"a"}\n', '{"key":"{\\"error\\":"}\n', '{"e\n'), {
    maxLength: 5,
  })
  const failure = '{"error":{"code":"STOPPING","message":"the daemon stops"}}\n'

  it('is passed on intact however it is chunked, and throws if its last line is an error', async () => {
    await fc.assert(
      fc.property(lines, fc.nat(20), fc.boolean(), async (all, size, fails) => {
        const text = all.join('')
        const sent = Buffer.from(text + (fails ? failure : ''))
        async function* chunks(): AsyncGenerator<Buffer> {
          for (let at = 0; at < sent.length; at += size + 1) yield sent.subarray(at, at + size + 1)
        }
        let got = ''
        const read = async (): Promise<void> => {
          for await (const chunk of throwOnTrailingError(chunks())) {
            assert.ok(chunk.length > 0, 'an empty chunk')
            got += chunk.toString()
          }
        }
        if (fails) await assert.rejects(read, { code: 'STOPPING', message: 'the daemon stops' })
        else await read()
        assert.equal(got, text)
      }),
      { seed: 26, numRuns: 300 },
    )
  })

  it('is passed on without waiting for the end of a line', async () => {
    const pieces = ['{"key":"a', 'b', 'c"}\n']
    const given = await collect(throwOnTrailingError(Readable.from(pieces.map(utf8))))
    assert.deepEqual(given.map(String), pieces)
  })
})
