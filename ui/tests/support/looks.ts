// Checks the page in every look (viewport and color mode). UI_TEST_PICTURES=DIR saves a screenshot of each.

import { type Page, expect } from '@playwright/test';
import axe from 'axe-core';
import type { User } from './user';

interface Look {
  width: number;
  colorScheme: 'light' | 'dark';
  forcedColors?: 'active';
  /** Returns the faults in this look, other than horizontal scrolling. */
  faults?: (page: Page) => Promise<string[]>;
}

/** The rules whose result depends on colors, sizes, or text that a narrow screen hides. */
const VISUAL_RULES = [
  'color-contrast',
  'link-in-text-block',
  'button-name',
  'link-name',
  'scrollable-region-focusable',
];

/** The last look is the default, in which the test continues. */
export const LOOKS = {
  phone: { width: 390, colorScheme: 'dark', faults: (page) => axeFindings(page, { runOnly: VISUAL_RULES }) },
  narrowest: { width: 320, colorScheme: 'light' },
  forced: { width: 1024, colorScheme: 'dark', forcedColors: 'active', faults: lostSurfaces },
  desk: { width: 1280, colorScheme: 'light', faults: (page) => axeFindings(page, {}) },
} satisfies Record<string, Look>;

export async function wear(page: Page, { width, colorScheme, forcedColors }: Look) {
  await Promise.all([
    page.setViewportSize({ width, height: 800 }),
    page.emulateMedia({ colorScheme, forcedColors: forcedColors ?? 'none' }),
  ]);
}

export async function inspect(user: User, name: string) {
  await expect(user.page.locator('[aria-busy=true], [role=alert]'), name).toHaveText([]);
  await inspectLooks(user, name);
}

/** Like `inspect`, for a page that is expected to show an alert. */
export async function inspectLooks({ page }: User, name: string) {
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(axe.source);
  for (const [lookName, look] of Object.entries<Look>(LOOKS)) {
    const title = `${name}-${lookName}`;
    await wear(page, look);
    if (process.env.UI_TEST_PICTURES)
      await page.screenshot({ path: `${process.env.UI_TEST_PICTURES}/${title}.png` });
    // The page is live and may change while axe runs, so a fault counts only if a second check finds it too.
    if ((await faultsIn(page, look)).length) expect.soft(await faultsIn(page, look), title).toEqual([]);
  }
}

async function faultsIn(page: Page, look: Look): Promise<string[]> {
  const sideways = await page.evaluate(() =>
    [...document.querySelectorAll('html, dialog[open]')]
      .filter(({ scrollWidth, clientWidth }) => scrollWidth > clientWidth)
      .map(({ tagName }) => `${tagName} scrolls horizontally`),
  );
  return [...sideways, ...((await look.faults?.(page)) ?? [])];
}

function axeFindings(page: Page, options: axe.RunOptions) {
  return page.evaluate(async (options) => {
    // Later rows have the same structure as the first ones, and would dominate the run time.
    const { violations } = await (Reflect.get(window, 'axe') as typeof axe).run(
      { exclude: ['tr:nth-child(n+5)', 'tbody ~ tbody'] },
      { ...options, resultTypes: ['violations'], selectors: false, preload: false },
    );
    return violations.map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`);
  }, options);
}

/** In forced colors, all backgrounds are the same, so a surface without a border or outline disappears. */
function lostSurfaces(page: Page) {
  return page.evaluate(() =>
    [...document.querySelectorAll('body :not(input, option, progress, tr, [role=option])')]
      .filter((element) => {
        const { backgroundColor, borderWidth, outlineStyle } = getComputedStyle(element);
        return backgroundColor.startsWith('rgb(') && borderWidth === '0px' && outlineStyle === 'none';
      })
      .map(({ tagName, className }) => `no border in forced colors: ${tagName} ${className}`),
  );
}
