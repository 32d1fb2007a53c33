import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { constantsOf } from './instrument.ts'
import { CROSSED_BY_TEST, OUT_OF_REACH } from './judged.ts'
import { DRAWN_AS_OPTIONS, LOW_VALUES } from './low-values.ts'

const BUILD = path.join(import.meta.dirname, '../../..')

function isConstant(fullName: string): boolean {
  const [file = '', name = ''] = fullName.split(' ')
  const compiled = path.join(BUILD, 'src/core', file.replace(/ts$/, 'js'))
  return (
    existsSync(path.join(BUILD, '../src/core', file)) &&
    constantsOf(readFileSync(compiled, 'utf8')).includes(name)
  )
}

describe('the tables of thresholds', () => {
  it('name only constants of the core', () => {
    const names = Object.keys({ ...CROSSED_BY_TEST, ...OUT_OF_REACH, ...LOW_VALUES })
    assert.deepEqual(
      [...names, ...DRAWN_AS_OPTIONS].filter((name) => !isConstant(name)),
      [],
    )
  })

  it('name only tests that exist', () => {
    const exists = (test: string): boolean =>
      existsSync(path.join(BUILD, `../test/${test}.test.ts`))
    assert.deepEqual(
      Object.values(CROSSED_BY_TEST).filter((test) => !exists(test)),
      [],
    )
  })
})
