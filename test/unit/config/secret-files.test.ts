/** Files of tokens and tickets, as editors and shells save them. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { readTicketFile } from '../../../src/config/roster-settings.ts'
import { readTokens } from '../../../src/config/token-file.ts'

const SECRET = 'a1'.repeat(20)
const READERS = {
  tokens: (file: string) => readTokens(file).join(),
  'a ticket': (file: string) => readTicketFile(file).trim(),
}

for (const [what, read] of Object.entries(READERS)) {
  describe(`a file of ${what}`, () => {
    let directory: string
    before(() => (directory = mkdtempSync(path.join(tmpdir(), 'hearsay-secret-'))))
    after(() => rmSync(directory, { recursive: true }))

    function readBytes(bytes: Buffer): string {
      writeFileSync(path.join(directory, 'file'), bytes)
      return read(path.join(directory, 'file'))
    }

    it('is read in the encoding of its byte-order mark', () => {
      const text = `\ufeff${SECRET}\r\n`
      const utf16 = (): Buffer => Buffer.from(text, 'utf16le')
      for (const bytes of [Buffer.from(text), utf16(), utf16().swap16()])
        assert.equal(readBytes(bytes), SECRET)
    })

    it('is refused with the cause if it is no UTF-8', () => {
      assert.throws(() => readBytes(Buffer.from(SECRET, 'utf16le')), /without a byte-order mark/)
      assert.throws(() => readBytes(Buffer.from(`# é\n${SECRET}`, 'latin1')), /not UTF-8 text/)
    })
  })
}
