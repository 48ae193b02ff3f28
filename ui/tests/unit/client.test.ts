import { afterEach, expect, test, vi } from 'vitest';
import { getReply, send } from '#lib/api/client.ts';

/** Sends one write to a mock gateway that returns these statuses, repeating the last one indefinitely. */
async function write(...statuses: number[]) {
  const requests: { at: number; headers: Headers }[] = [];
  vi.useFakeTimers();
  vi.stubGlobal('fetch', async (_: string, { headers }: { headers: Headers }) => {
    const status = statuses[requests.length] ?? statuses.at(-1);
    requests.push({ at: Date.now(), headers });
    return Response.json(
      { code: `code_${status}` },
      { status, headers: { 'retry-after': '2', 'x-peat-index': '41' } },
    );
  });
  const outcome = send('post', '/cluster/release', {}).then(
    () => 'done',
    ({ code }) => code,
  );
  await vi.runAllTimersAsync();
  return { outcome: await outcome, requests };
}

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

test('a write is retried with the same idempotency key, after Retry-After', async () => {
  const { outcome, requests } = await write(504, 503, 200);
  expect(outcome).toBe('done');
  expect(new Set(requests.map(({ headers }) => headers.get('idempotency-key'))).size).toBe(1);
  expect(requests[2].at - requests[0].at).toBe(4000);
});

test("a request requires the previous response's index, and a rejection is not retried", async () => {
  await write(200);
  expect((await write(409)).requests.map(({ headers }) => headers.get('x-peat-min-index'))).toEqual(['41']);
});

test('after a minute, the outcome is unknown only if an attempt may have succeeded', async () => {
  expect((await write(504, 503)).outcome).toBe('unknown_outcome');
  expect((await write(503)).outcome).toBe('code_503');
});

test('a list is read without the optional parameters that an older node rejects', async () => {
  const urls: string[] = [];
  vi.stubGlobal('location', { origin: 'http://localhost' });
  vi.stubGlobal('fetch', async (url: string) => {
    urls.push(url);
    return url.includes('key_count')
      ? Response.json({ code: 'invalid_query' }, { status: 400 })
      : Response.json([]);
  });
  expect((await getReply('/documents?total=true&key_count=false')).value).toEqual([]);
  expect(urls).toEqual(['/documents?total=true&key_count=false', '/documents?total=true']);
});
