import { expect, test } from 'vitest';
import { pairFields } from '#lib/documents/pairs.ts';

test('versions are paired field by field', () => {
  const left = { same: 1, gone: { a: null }, list: [1, 2], type: { 0: 'x' }, empty: [] };
  const right = { same: 1, list: [1], type: ['x'], empty: [], added: {} };
  expect(pairFields(left, right).map(({ path, left, right }) => [path.join('.'), left, right])).toEqual([
    ['same', '1', '1'],
    ['gone.a', 'null', undefined],
    ['list.0', '1', '1'],
    ['list.1', '2', undefined],
    ['type', '{"0":"x"}', '["x"]'],
    ['empty', '[]', '[]'],
    ['added', undefined, '{}'],
  ]);
  expect(pairFields({}, { a: 1 })).toEqual([{ path: ['a'], left: undefined, right: '1' }]);
  expect(pairFields({}, {})).toEqual([]);
});
