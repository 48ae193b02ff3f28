// Compares pages with stored pictures. The answers are recorded, and the clock and the fonts are fixed.
// `--update-snapshots` stores changed pictures; UI_TEST_RECORD=1 also records the answers anew.

import type { Browser, Page } from '@playwright/test';
import { eventually } from './support/cluster';
import { LOOKS, wear } from './support/looks';
import { type Recording, loadRecording, replay, saveRecording } from './support/recording';
import { FIELD, type Site } from './support/site';
import { expect, needs, test } from './support/test';
import type { User } from './support/user';

/** Between them, these pages use the components from which all others are made. */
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

/** Runs in the page: opens no stream, forgets earlier visits, and counts the frames since the last answer. */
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
      // Chromium keeps the black ground of a page that was loaded in forced colours, so each look loads anew.
      await wear(page, LOOKS[look]);
      await page.goto(`${url}/_${pages[name]}`);
      await page.waitForFunction(() => Reflect.get(window, 'quietFrames') > 10);
      if (opens) await user.button(opens).press('Enter');
      await take(page, `${name}-${look}.png`);
    }
  }
}

if (process.env.UI_TEST_RECORD)
  test('answers and pictures are recorded', async ({ user, site, browser }) => {
    const recording = { browser: nameOf(browser), pages: await stage(site), now: Date.now(), answers: {} };
    await tour(user, await site.serve(replay(recording, site)), recording, (page, file) =>
      page.screenshot({ path: `tests/pictures/${file}` }),
    );
    saveRecording(recording);
  });
else
  test('pages look as their stored pictures do', async ({ user, spare, browser }) => {
    const recording = loadRecording();
    needs(recording.browser === nameOf(browser), `${recording.browser}, or new pictures (UI_TEST_RECORD=1)`);
    await tour(user, await spare.serve(replay(recording)), recording, (page, file) =>
      // On a slow machine, a page can stand still for a moment before it is complete.
      expect(() => expect(page).toHaveScreenshot(file, { maxDiffPixels: 50 })).toPass({
        timeout: 60_000,
        intervals: [1000, 15_000],
      }),
    );
  });
