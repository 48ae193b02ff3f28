import { expect, test } from 'vitest';
import { readFileSync } from 'node:fs';
import { Entered, durationInWords } from '#lib/forms/fields.ts';
import { parseDuration, spellOut } from '#lib/text/durations.ts';
import { periodOption } from '#lib/text/shell.ts';
import { TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

test("durations have the same results as in the gateway's parser", () => {
  const table = readFileSync(new URL('../../../src/config/src/duration/cases.txt', import.meta.url), 'utf8');
  const cases = [...table.matchAll(/^"(.*)" (.*)$/gm)];
  expect(cases.length).toBeGreaterThan(90);
  for (const [, text, expected] of cases) {
    const { ms, error } = parseDuration(text);
    expect(ms === undefined ? `! ${error}` : `= ${ms} = ${spellOut(ms)}`, text).toBe(expected);
  }
});

test('a duration survives a form, its words and the equivalent command', () => {
  for (const ms of [0, 1, 90_000, 86_400_001, 400 * 86_400_000]) {
    for (const text of [exactQuantity(ms, TIME_UNITS), spellOut(ms), periodOption(spellOut(ms))])
      expect(parseDuration(text), text).toEqual({ ms });
  }
});

test('a form rejects a capital M with both remedies', () => {
  const form = new Entered({ max_age_ms: '6M', max_age_s: '6 M' });
  expect(() => form.milliseconds('max_age_ms')).toThrow('6m for minutes or 180d for months');
  expect(() => form.seconds('max_age_s')).toThrow('6m for minutes or 180d for months');
});

test('a field in seconds takes a bare number or a duration', () => {
  const form = new Entered({ bare: '3 600', unit: '5 min', fraction: '1500 ms' });
  expect(['bare', 'unit', 'empty'].map((name) => form.seconds(name))).toEqual([3600, 300, undefined]);
  expect(() => form.seconds('fraction')).toThrow('whole number of seconds');
});

test('a form spells out what was typed into a duration field', () => {
  expect(durationInWords({ name: 'max_age_ms', label: '' }, '6m')).toBe('6 minutes');
  expect(durationInWords({ name: 'max_age_s', label: '' }, '6m')).toBe('6 minutes');
  expect(durationInWords({ name: 'expires_at', label: '', kind: 'duration' }, '7 d')).toBe('7 days');
  expect(durationInWords({ name: 'max_age_ms', label: '' }, '6M')).toBeUndefined();
  expect(durationInWords({ name: 'name', label: '' }, '6m')).toBeUndefined();
});
