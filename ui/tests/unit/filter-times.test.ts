import { expect, test } from 'vitest';
import { withUtcTimes } from '#lib/documents/filter-times.ts';
import { preferences } from '#lib/preferences.svelte.ts';
import { fromTimeInput } from '#lib/text/time.ts';

const SHORT_DAY = '(@modified >= "2026-03-28T23:00:00.000Z" and @modified < "2026-03-29T22:00:00.000Z")';

test.each([
  ['@modified > "2026-07-01 14:30"', '@modified > "2026-07-01T12:30:00.000Z"'],
  ['fix.at<="2026/01/01T14:30:05"', 'fix.at<="2026-01-01T13:30:05.000Z"'],
  ['a[seen GE "2026-07-01 14:30"] or b pr', 'a[seen GE "2026-07-01T12:30:00.000Z"] or b pr'],
  ['@modified lt "2026-07-01"', '@modified lt "2026-06-30T22:00:00.000Z"'],
  ['@modified = "2026-03-29"', SHORT_DAY],
  ['@modified != "2026-03-29"', `not ${SHORT_DAY}`],
  ['seen > "2026-07-01 14:30 UTC"', 'seen > "2026-07-01T14:30:00.000Z"'],
  ['seen > "2026-07-01T14:30+09:00"', 'seen > "2026-07-01T05:30:00.000Z"'],
])('in Berlin, the filter %s is sent as %s', (typed, sent) => {
  preferences.zone.value = 'local';
  expect(withUtcTimes(typed)).toBe(sent);
});

test.each([
  'due = "2026-07-01"',
  'opens = "14:30"',
  'note sw "2026-07-01 14:30"',
  'note co "a = \\"2026-07-01 14:30\\""',
  '@modified > "2026-02-30 10:00"',
  '@modified > "2026-07-01 14:30',
])('the filter %s is sent as it is', (filter) => {
  preferences.zone.value = 'local';
  expect(withUtcTimes(filter)).toBe(filter);
});

test('a time field takes a date, a 24-hour time or both, and nothing else', () => {
  preferences.zone.value = 'utc';
  const now = Date.UTC(2026, 6, 1, 20);
  expect(fromTimeInput('9:05', now)).toBe(Date.UTC(2026, 6, 1, 9, 5));
  expect(fromTimeInput(' 2026-03-01 ', now)).toBe(Date.UTC(2026, 2, 1));
  for (const text of ['', '1', '01:50 PM', '03/01/2026', '2026-02-30', '2026-03-01 25:00'])
    expect(fromTimeInput(text, now), text).toBeNaN();
});
