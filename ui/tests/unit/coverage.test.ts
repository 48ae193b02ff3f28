import { readFileSync, readdirSync } from 'node:fs';
import { expect, test } from 'vitest';

const NOT_FOR_PAGES = {
  'apply validates a whole plan before its first write': /\/validate\/(idp|sink)$/,
  'part of /problems': /^\/cluster\/health$/,
  probes: /^\/(livez|readyz|metrics)$/,
  'done by /enrollments/decisions': /\/deny$/,
  'the command line': /^\/cluster\/(diagnostics|import|clock\/\w+)$|\/(gateway|deletions)$/,
  'consumers of events': /^\/schemas\/\{name\}$/,
  devices: /\/(enroll|renew|token|device-code)(\/|$)/,
  'redirects of a sign-in': /^\/session\/.+\{provider\}/,
  'shown by a list, a stream or a job': /\/(enrollments|journal|verify)$|^\/jobs\/\{job_id\}$/,
};

test('every route of the API is used by a page', () => {
  const files = readdirSync('src', { recursive: true, encoding: 'utf8' }).filter((name) =>
    /(?<!\.d)\.(ts|svelte)$/.test(name),
  );
  const sources = files
    .map((name) => readFileSync(`src/${name}`, 'utf8'))
    .join()
    .replaceAll('"', "'");
  const routes = Object.keys(JSON.parse(readFileSync('../docs/reference/openapi.json', 'utf8')).paths);
  expect(
    routes.filter(
      (route) =>
        !sources.includes(`'${route}'`) &&
        !Object.values(NOT_FOR_PAGES).some((pattern) => pattern.test(route)),
    ),
  ).toEqual([]);
});
