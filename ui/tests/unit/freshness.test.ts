import { afterEach, expect, test, vi } from 'vitest';
import { getReply } from '#lib/api/client.ts';
import { LIVE_MS_MAX, freshnessOf } from '#lib/map/freshness.ts';
import { Poll } from '#lib/map/poll.svelte.ts';

vi.mock('#lib/api/client.ts', () => ({
  getReply: vi.fn(),
  delay: (ms: number) => new Promise((resolve) => setTimeout(resolve, ms)),
}));
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

const connected = (now: number) => ({ now, paused: false, uncertain: false });

test('only recent, confirmed positions of the present query are live', () => {
  expect(freshnessOf(0, connected(LIVE_MS_MAX))).toEqual({ tone: 'well', text: 'live' });
  expect(freshnessOf(0, connected(60_000))).toEqual({ tone: 'warn', text: '1 min old' });
  expect(freshnessOf(0, { ...connected(0), paused: true }).text).toBe('paused');
  expect(freshnessOf(0, { ...connected(0), uncertain: true }).text).toBe('unconfirmed');
  expect(freshnessOf(undefined, connected(0)).text).toBe('loading');
});

test('a slow load is as old as its request, and the next one follows within seconds', async () => {
  vi.useFakeTimers({ now: 0 });
  vi.stubGlobal('document', { hidden: false });
  const reply = { value: 'page', index: 1 };
  vi.mocked(getReply)
    .mockImplementationOnce(() => new Promise((resolve) => setTimeout(() => resolve(reply), 20_000)))
    .mockResolvedValue(reply);
  const poll = new Poll<string>(1);
  const stop = poll.follow('/query', true);
  const shown = () => freshnessOf(poll.result?.requestedAt, connected(Date.now())).text;
  await vi.advanceTimersByTimeAsync(20_000);
  expect(shown()).toBe('20 s old');
  await vi.advanceTimersByTimeAsync(LIVE_MS_MAX);
  expect(shown()).toBe('live');
  stop();
});
