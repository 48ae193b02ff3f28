import { expect, test } from 'vitest';
import { withZones } from '#lib/documents/filter-times.ts';
import { preferences } from '#lib/preferences.svelte.ts';
import { fromTimeInput } from '#lib/text/time.ts';

const SHORT_DAY = '(@modified >= "2026-03-29 00:00:00+01:00" and @modified < "2026-03-30 00:00:00+02:00")';

test.each([
  ['@modified > "2026-07-01 14:30"', '@modified > "2026-07-01 14:30:00+02:00"'],
  ['@device_time<="2026/01/01T14:30:05.25"', '@device_time<="2026-01-01 14:30:05.250+01:00"'],
  ['@modified lt "2026-07-01"', '@modified < "2026-07-01 00:00:00+02:00"'],
  ['@modified <= "2026-07-01"', '@modified < "2026-07-02 00:00:00+02:00"'],
  ['@modified GT "2026-07-01" or b pr', '@modified >= "2026-07-02 00:00:00+02:00" or b pr'],
  ['@modified >= "2026-07-01"', '@modified >= "2026-07-01 00:00:00+02:00"'],
  ['@modified = "2026-03-29"', SHORT_DAY],
  ['@modified != "2026-03-29"', `not ${SHORT_DAY}`],
])('in Berlin, the filter %s becomes %s, which no other zone changes', (typed, pinned) => {
  preferences.zone.value = 'local';
  expect(withZones(typed)).toBe(pinned);
  preferences.zone.value = 'utc';
  expect(withZones(pinned)).toBe(pinned);
});

test.each([
  'due = "2026-07-01"',
  'seen = "2026-07-01 14:30"',
  '@modified > "2026-07-01 14:30 UTC"',
  'opens = "14:30"',
  'note sw "2026-07-01 14:30"',
  'note co "a = \\"2026-07-01 14:30\\""',
  '@modified > "2026-02-30 10:00"',
  '@modified > "2026-07-01 14:30',
])('the filter %s stays as it is', (filter) => {
  preferences.zone.value = 'local';
  expect(withZones(filter)).toBe(filter);
});

test('a time field takes a date, a 24-hour time or both, and nothing else', () => {
  preferences.zone.value = 'utc';
  const now = Date.UTC(2026, 6, 1, 20);
  expect(fromTimeInput('9:05', now)).toBe(Date.UTC(2026, 6, 1, 9, 5));
  expect(fromTimeInput(' 2026-03-01 ', now)).toBe(Date.UTC(2026, 2, 1));
  for (const text of ['', '1', '01:50 PM', '03/01/2026', '2026-02-30', '2026-03-01 25:00'])
    expect(fromTimeInput(text, now), text).toBeNaN();
});
