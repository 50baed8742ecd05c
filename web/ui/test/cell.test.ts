import { expect, test } from 'vitest'
import { cell, type Unit } from '../src/shared/format'

test.each(['short', 'suffix:'] as Unit[])('a column of the unit %s groups the digits of all its numbers', (unit) => {
  expect([1182, 1004.7, -1004.7, 14660123.4, 999.96, 0.12345678, NaN].map((v) => cell(v, unit)))
    .toEqual(['1,182', '1,004.7', '-1,004.7', '14,660,123', '1,000', '0.1235', 'NaN'])
})
