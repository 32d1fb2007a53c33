import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

import { parseJournalFilters } from '../../../src/append/journal-filters.ts'
import { Journalctl } from '../../../src/append/journalctl.ts'

describe('a journalctl that hangs', () => {
  const { PATH } = process.env
  let dir: string

  before(() => {
    dir = mkdtempSync(path.join(tmpdir(), 'hearsay-'))
    writeFileSync(path.join(dir, 'journalctl'), '#!/bin/sh\nexec sleep 900\n', { mode: 0o755 })
    process.env['PATH'] = `${dir}:${PATH}`
  })

  after(() => {
    process.env['PATH'] = PATH
    rmSync(dir, { recursive: true })
  })

  it('is ended, and named as the cause', async () => {
    const journalctl = new Journalctl(parseJournalFilters([]), new AbortController().signal, 50)
    await assert.rejects(journalctl.headers(), {
      code: 'JOURNAL_FAILED',
      message: /journalctl has printed nothing for /,
    })
  })
})
