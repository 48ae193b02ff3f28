import { expect, test } from 'vitest';
import { Problem } from '#lib/api/problem.ts';
import type { Schemas } from '#lib/api/routes.ts';
import { actionPhrase } from '#lib/audit/log.ts';
import { targetName } from '#lib/audit/target.ts';
import { queryWarnings } from '#lib/documents/warnings.ts';
import { inFormWords } from '#lib/forms/wording.ts';

const EMPTY_PAGE: Schemas['QueryResult'] = { documents: [], unknown: 0, complete: true };

test("an older node is recognized by an error's subcode, not by its wording", async () => {
  async function needsUpgrade(body: object) {
    const response = Response.json({ code: 'invalid_query', ...body }, { status: 400 });
    return (await Problem.ofResponse(response)).needsUpgrade;
  }
  expect(await needsUpgrade({ detail: 'reworded', subcode: 'unknown_parameter' })).toBe(true);
  expect(await needsUpgrade({ detail: 'the filter "is not supported" is invalid' })).toBe(false);
});

test("a query's warnings are hidden by their parameter, and all are shown if a node doesn't name it", () => {
  const warnings = ['no name', 'no callsign', 'changed'];
  const warning_details = [
    { message: 'no name', parameter: 'filter' },
    { message: 'no callsign', parameter: 'fields' },
    { message: 'changed', parameter: null },
  ];
  const page = { ...EMPTY_PAGE, warnings, warning_details };
  expect(queryWarnings([page, EMPTY_PAGE, page], 'fields')).toEqual(['no name', 'changed']);
  expect(queryWarnings([page])).toEqual(warnings);
  expect(queryWarnings([{ ...EMPTY_PAGE, warnings }], 'fields')).toEqual(warnings);
});

test("an audit entry's target is shown without its kind, and by name if it has one", () => {
  const name = (stored: string) => targetName(stored, () => 'billing');
  expect(name('formation/acme/field')).toBe('acme/field');
  expect(name('sink/acme/01MB8NV6NW791J9F67ZQ5VAAGK: moved')).toBe('acme/billing: moved');
  expect(name(`api-token/acme:${'ab'.repeat(12)}: deploy`)).toBe('deploy');
});

test('an action is phrased with an article, or with the given determiner', () => {
  expect(actionPhrase('create_api_token')).toBe('created an API token');
  expect(actionPhrase('transfer_leadership')).toBe('transferred leadership');
  expect(actionPhrase('seek_sink', 'this')).toBe('moved this sink');
});

test("an error uses the form's labels and units", () => {
  const fields = [
    { name: 'session_idle_ms', label: 'Idle timeout' },
    { name: 'expire_after_ms', label: 'Expire after' },
    { name: 'url', label: 'Webhook URL' },
  ];
  const reworded = (detail: string) => inFormWords(new Problem(400, 'invalid', detail), fields).message;
  expect(reworded('session_idle_ms must be from 300000 to 43200000; its name ends with its unit')).toBe(
    'Idle timeout must be from 5 minutes to 12 hours',
  );
  expect(reworded('/policies/3/expire_after_ms must be at least 1000 ms')).toBe(
    'Expire after must be at least 1 second',
  );
  expect(
    reworded('a lifetime of 30 ms is out of range: the field is in milliseconds (30 days is 2592000000)'),
  ).toBe('a lifetime of 30 milliseconds is out of range');
  const unrelated = 'the url https://example.org/a/url and max_uses are invalid';
  expect(reworded(unrelated)).toBe(unrelated);
});
