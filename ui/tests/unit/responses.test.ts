import { expect, test } from 'vitest';
import { type Sink } from '$lib/sinks/states';
import { readableResponse, storedResponse } from '$lib/sinks/letters';

test("a webhook's response is shown as it was sent, and can be filtered by what is shown", () => {
  const stored = String.raw`the endpoint returned 422 Unprocessable Entity: "{\"path\":\"C:\\new\"}\r\n"`;
  expect(readableResponse(stored)).toBe(
    String.raw`the endpoint returned 422 Unprocessable Entity: {"path":"C:\new"}`,
  );
  expect(stored).toContain(storedResponse({ sink_type: { Webhook: {} } } as Sink, String.raw`"C:\new"`));
  expect(readableResponse('the endpoint returned 500 Oops: ""')).toBe('the endpoint returned 500 Oops');
  expect(readableResponse('relation "events" does not exist')).toBe('relation "events" does not exist');
});
