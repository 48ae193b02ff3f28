import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { type OpenApi, membersOf, operationsOf, search, typeName } from '#lib/reference/openapi.ts';

const api: OpenApi = JSON.parse(readFileSync('../docs/reference/openapi.json', 'utf8'));
const fields = (name: string) =>
  Object.fromEntries(
    membersOf(api, api.components.schemas[name]).map(({ name, schema }) => [name, typeName(api, schema)]),
  );

test('an empty search lists every operation once', () => {
  const listed = search(api, operationsOf(api), ' ').flatMap(({ operations }) => operations);
  const defined = Object.values(api.paths).flatMap((methods) => Object.values(methods));
  expect(listed.map(({ operationId }) => operationId).sort()).toEqual(
    defined.map(({ operationId }) => operationId).sort(),
  );
});

test('flattened, optional, enumerated and alternative fields are named', () => {
  expect(fields('TokenView')).toMatchObject({
    tier: expect.stringContaining('"Endpoint"'),
    max_uses: 'integer | null',
  });
  expect(fields('SinkType')).toMatchObject({ Kafka: 'KafkaSink', File: 'FileSink' });
});

test('every type can be rendered, including those that contain themselves', () => {
  for (const name of Object.keys(api.components.schemas)) {
    expect(typeName(api, { $ref: `#/components/schemas/${name}` }), name).not.toBe('');
    expect(Object.values(fields(name)), name).not.toContain('');
  }
});
