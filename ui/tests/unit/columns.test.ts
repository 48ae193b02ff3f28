import { expect, test } from 'vitest';
import { cellText, deriveColumns, valueAt } from '#lib/documents/columns.ts';
import { parseJson } from '#lib/text/json.ts';

test("the default columns are a filter's fields, and then the most common ones", () => {
  const contents = [
    { a: 1, power: { battery: 2 }, 'x,y': 1, '': 1 },
    { b: [1], a: 2 },
    { b: 1 },
    { b: 1 },
    null,
    'text',
  ];
  expect(deriveColumns(contents)).toEqual(['b', 'a', 'power.battery']);
  expect(deriveColumns(contents, 'not (power.battery lt 20)')).toEqual(['power.battery', 'b', 'a']);
});

test('a cell shows only what the content has', () => {
  const content = parseJson('{"a.b":{"c":7},"d":{"e":null},"__proto__":{"f":"<b>"}}');
  const cells = ['a.b.c', 'd.e', '__proto__.f', 'constructor', 'd.toString'].map((path) =>
    cellText(valueAt(content, path)),
  );
  expect(cells).toEqual(['7', 'null', '<b>', '', '']);
});
