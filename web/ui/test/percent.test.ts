import { expect, test } from 'vitest'
import { wholePercent } from '../src/shared/percent'

test('only nothing is 0 %, and only all is 100 %', () => {
  expect([0, 0.0001, 0.456, 0.9995, 1, 2.5].map(wholePercent)).toEqual(['0 %', 'under 1 %', '46 %', 'over 99 %', '100 %', '250 %'])
})
