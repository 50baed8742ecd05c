import { expect, test } from 'vitest'
import { lasting } from '../src/shared/duration'
import { typedDuration } from '../src/shared/time'

test('an age has no fraction', () => {
  expect([-1, 59.6, 80.1, 3654, 3900, 90000].map(lasting)).toEqual(['0 s', '1 min', '1 min 20 s', '1 h', '1 h 5 min', '1 d 1 h'])
})

test.each([['1h30m', 5400e3], ['1h 30m', 5400e3], [' 1 h 5 min ', 3900e3], ['500 ms', 500], ['1 5m', null], ['', null]])('reads the typed duration %j', (text, ms) => {
  expect(typedDuration(text)).toBe(ms)
})
