import { expect, test } from 'vitest';
import { readableResponse, storedResponse } from '#lib/sinks/responses.ts';
import { type Sink } from '#lib/sinks/states.ts';

const WEBHOOK = { sink_type: { Webhook: {} } } as Sink;
const POSTGRES = { sink_type: { Postgres: {} } } as Sink;

test("a webhook's response is shown as it was sent, and can be filtered by what is shown", () => {
  const stored = String.raw`the endpoint returned 422 Unprocessable Entity: "{\"path\":\"C:\\new\"}\r\n"`;
  expect(readableResponse(WEBHOOK, stored)).toBe(
    String.raw`the endpoint returned 422 Unprocessable Entity: {"path":"C:\new"}`,
  );
  expect(stored).toContain(storedResponse(WEBHOOK, String.raw`"C:\new"`));
});

test('a response is found however the reason is worded, and even if it is truncated', () => {
  expect(readableResponse(WEBHOOK, 'status 500: ""')).toBe('status 500');
  expect(readableResponse(WEBHOOK, 'status 500: "out of mem')).toBe('status 500: out of mem');
  expect(readableResponse(WEBHOOK, 'timed out')).toBe('timed out');
});

test("another sink's failure is shown and filtered as it is stored", () => {
  const stored = 'invalid input syntax for type integer: "x"';
  expect(readableResponse(POSTGRES, stored)).toBe(stored);
  expect(storedResponse(POSTGRES, stored)).toBe(stored);
});
