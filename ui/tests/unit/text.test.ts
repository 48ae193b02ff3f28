import { expect, test } from 'vitest';
import { execFileSync } from 'node:child_process';
import { preferences } from '#lib/preferences.svelte.ts';
import { pageOfPasted } from '#lib/shell/pasted.ts';
import { patchSummary } from '#lib/text/json.ts';
import { compareKey, derivedName, listHasKey, nameWarnings, withMarks } from '#lib/text/names.ts';
import { commandLine, shellWord } from '#lib/text/shell.ts';
import { clockTime, fromTimeInput, toTimeInput, zoneName } from '#lib/text/time.ts';
import { BYTE_UNITS, duration, exactQuantity, parseBytes } from '#lib/text/units.ts';

test('sizes are parsed in common notations, and round-trip exactly through a form', () => {
  expect(parseBytes('1.5gib')).toBe(1.5 * 2 ** 30);
  for (const text of ['30', '-1 GiB', '1,5 GiB', '3 h']) expect(parseBytes(text)).toBeNaN();
  for (const bytes of [0, 1, 2048, 2 ** 30 + 1])
    expect(parseBytes(exactQuantity(bytes, BYTE_UNITS))).toBe(bytes);
});

test('a duration is abbreviated to at most two units', () => {
  expect(duration(7_500_000)).toBe('2 h 5 min');
});

test.each([
  ['local', '2026-07-01 12:00:00', 'UTC+2'],
  ['utc', '2026-07-01 10:00:00', 'UTC'],
])('times are displayed and entered in the %s zone', (zone, text, name) => {
  preferences.zone.value = zone;
  const at = Date.UTC(2026, 6, 1, 10);
  expect([toTimeInput(at), fromTimeInput(text), zoneName(at)]).toEqual([text, at, name]);
});

test.each([
  ['2026-12-24T23:30:05Z', '00:30:05'],
  ['2026-12-21T15:02:00Z', '21 Dec, 16:02'],
  ['2026-12-31T23:30:00Z', '1 Jan 2027, 00:30'],
  ['+020000-01-01T00:00:00Z', '+020000-01-01T00:00:00.000Z'],
])('on 25 December 2026 in Berlin, %s is displayed as %s', (at, text) => {
  preferences.zone.value = 'local';
  expect(clockTime(Date.parse(at), Date.UTC(2026, 11, 25, 12))).toBe(text);
});

test('a patch that replaces a whole document is summarized by its fields', () => {
  expect(patchSummary([{ action: 'put', path: [], value: { a: 1, b: 'x' } }])).toBe('a = 1, b = "x"');
});

test('look-alike names are flagged, and names in a single alphabet are not', () => {
  expect(nameWarnings('dr\u043ene-7', ['drone-7'])).toEqual([
    'contains the Cyrillic letter “\u043e”',
    'resembles the existing name drone-7',
  ]);
  expect(nameWarnings('Dr0ne_7', ['drone-7'])).toHaveLength(1);
  expect(nameWarnings('дрон-7', ['drone-7'])).toEqual([]);
  expect(withMarks('a\u202eb ')).toBe('a‹U+202E›b␣');
  for (const emoji of ['👩🏽‍🚒', '🏳️‍🌈', '1️⃣']) expect(withMarks(`crew ${emoji}`)).toBe(`crew ${emoji}`);
  expect(withMarks('a\u200d🚒\u200d')).toBe('a‹U+200D›🚒‹U+200D›');
});

test('only a complete key matches, ignoring case and grouping', () => {
  expect(['AB:CD ef', 'abcd', 'abcdef0', 'abd'].map((shown) => compareKey('abcdef', shown).tone)).toEqual([
    'well',
    'off',
    'bad',
    'bad',
  ]);
  expect(listHasKey('\ufeffname;key\r\nd1;"AB CD EF"\r\n', 'abcdef')).toBe(true);
  expect(listHasKey('abc\r\ndef', 'abcdef')).toBe(false);
});

test('a name is quoted as a single shell argument', () => {
  const name = `Ana's "drone" $HOME *`;
  expect(execFileSync('sh', ['-c', `printf %s ${shellWord(name)}`], { encoding: 'utf8' })).toBe(name);
  expect(commandLine('certificate revoke', ['--eject'], { org: 'acme', reason: '' })).toBe(
    'peat-gateway certificate revoke --org acme -- --eject',
  );
});

test.each([
  ['https://node-2.example/orgs/acme/sinks/S/status', '/_/orgs/acme/sinks/S'],
  [' /_/cluster/keys ', '/_/cluster/keys'],
  ['/orgs/a/formations/b/enrollments/ff', '/_/inbox?open=a/b/ff'],
  ['/orgs/a/formations/b/certificates/status', '/_/orgs/a/formations/b/certificates/status'],
  ['/orgs/a/formations/b/presence', '/_/orgs/a/formations/b/devices'],
  ['/cluster/notifiers/pager', '/_/cluster/notifiers'],
  ['/orgs/acme/sinks/01M/dead-letters/7', '/_/orgs/acme/sinks/01M/dead-letters?open=7'],
  ['orders:7781', undefined],
])('pasting %s leads to %s', (text, page) => {
  expect(pageOfPasted(text)).toBe(page);
});

test('an unnamed sink has the name that the CLI and exports use', () => {
  expect(derivedName('sink', '01MB1W2GP28GJ6Y6ZJY7CD96MY')).toBe('sink-cd96my');
});
