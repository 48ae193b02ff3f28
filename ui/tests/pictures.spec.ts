// Compares pages with stored screenshots. API responses are recorded, and the clock and fonts are fixed.
// `--update-snapshots` stores changed screenshots; UI_TEST_RECORD=1 also records the responses again.

import type { Browser, Page } from '@playwright/test';
import { eventually } from './support/cluster';
import { LOOKS, wear } from './support/looks';
import { type Recording, loadRecording, replay, saveRecording } from './support/recording';
import { FIELD, type Site } from './support/site';
import { expect, needs, test } from './support/test';
import type { User } from './support/user';

/** Together, these pages cover the components that all other pages are built from. */
const PICTURES: { name: string; looks: (keyof typeof LOOKS)[]; opens?: string }[] = [
  { name: 'overview', looks: ['desk', 'phone', 'forced'] },
  { name: 'sink', looks: ['desk'] },
  { name: 'inbox', looks: ['phone'] },
  { name: 'document', looks: ['forced'] },
  { name: 'audit', looks: ['desk'] },
  { name: 'confirmation', looks: ['phone'], opens: 'Revoke…' },
];

const nameOf = (browser: Browser) => `Chromium ${parseInt(browser.version())} on ${process.arch}`;

async function stage(site: Site): Promise<Recording['pages']> {
  const sink = await site.refusingSink('orders');
  const [letter] = await site.api('GET', `${sink}/dead-letters`);
  await site.certify('drone-7');
  const key = await site.apply('dr\u043ene-7');
  await site.mesh(await site.organization(), 'convoy', 'truck', []);
  await eventually(async () => expect((await site.api('GET', '/flow'))[1].points.length).toBeGreaterThan(5));
  return {
    overview: '/',
    sink: `${sink}?document_id=${letter.document_id}`,
    inbox: `/inbox?open=acme/coast/${key}`,
    document: `${FIELD}/documents/${site.document}`,
    audit: '/orgs/acme/audit?action=create_formation&open=2',
    confirmation: '/orgs/acme/formations/coast/certificates/drone-7',
  };
}

/** Runs in the page. Disables the stream, clears stored state, and counts frames since the last response. */
function holdStill() {
  Object.assign(navigator.locks, { request() {} });
  localStorage.clear();
  const state = Object.assign(window, { quietFrames: -Infinity, pending: 0 });
  const { fetch } = window;
  window.fetch = (...request) => {
    state.pending++;
    state.quietFrames = 0;
    return fetch(...request).finally(() => state.pending--);
  };
  requestAnimationFrame(function count() {
    if (!state.pending) state.quietFrames++;
    requestAnimationFrame(count);
  });
}

async function tour(
  user: User,
  url: string,
  { now, pages }: Recording,
  take: (page: Page, file: string) => Promise<unknown>,
) {
  const { page } = user;
  await page.clock.setFixedTime(now);
  await page.addInitScript(holdStill);
  for (const { name, looks, opens } of PICTURES) {
    for (const look of looks) {
      // Chromium keeps the black background of a page loaded in forced colors, so reload for each look.
      await wear(page, LOOKS[look]);
      await page.goto(`${url}/_${pages[name]}`);
      await page.waitForFunction(() => Reflect.get(window, 'quietFrames') > 10);
      if (opens) await user.button(opens).press('Enter');
      await take(page, `${name}-${look}.png`);
    }
  }
}

if (process.env.UI_TEST_RECORD)
  test('responses and screenshots are recorded', async ({ user, site, browser }) => {
    const recording = { browser: nameOf(browser), pages: await stage(site), now: Date.now(), answers: {} };
    await tour(user, await site.serve(replay(recording, site)), recording, (page, file) =>
      page.screenshot({ path: `tests/pictures/${file}` }),
    );
    saveRecording(recording);
  });
else
  test('pages match their stored screenshots', async ({ user, spare, browser }) => {
    const recording = loadRecording();
    needs(
      recording.browser === nameOf(browser),
      `${recording.browser}, or new screenshots (UI_TEST_RECORD=1)`,
    );
    await tour(user, await spare.serve(replay(recording)), recording, (page, file) =>
      // On a slow machine, a page can appear stable for a moment before it has finished rendering.
      expect(() => expect(page).toHaveScreenshot(file, { maxDiffPixels: 50 })).toPass({
        timeout: 60_000,
        intervals: [1000, 15_000],
      }),
    );
  });
