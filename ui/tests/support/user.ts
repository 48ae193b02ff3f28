import { type Locator, type Page, expect } from '@playwright/test';
import { type Cluster, eventually } from './cluster';

const TAB_RUNS_MAX = 50;

/** Simulates a user with a mouse, or with only a keyboard. Clicks are counted; typing and Enter are not. */
export class User {
  clicks = 0;
  byKeyboard = false;

  constructor(readonly page: Page) {}

  get dialog() {
    return this.page.getByRole('dialog').last();
  }

  /** The part of the page that accepts input: the topmost dialog, or else the body. */
  get #reach() {
    return this.page.locator('body, dialog[open]').last();
  }

  button(name: string | RegExp) {
    return this.#reach.getByRole('button', { name, exact: true });
  }

  link(name: string | RegExp) {
    return this.page.getByRole('link', { name, exact: true }).first();
  }

  /** Returns an entry of the main menu. On a phone, this may open "More", which isn't counted as a click. */
  async entry(name: string) {
    const entry = this.page.getByRole('navigation', { name: 'Main' }).locator('a', { hasText: name });
    await entry.waitFor({ state: 'attached' });
    if (await entry.isHidden()) await this.button(/^More/).click();
    return entry;
  }

  field(label: string | RegExp) {
    return this.#reach.getByLabel(label, { exact: true }).and(this.page.locator('input, select, textarea'));
  }

  row(text: string) {
    return this.page.locator('[data-row]', { hasText: text });
  }

  sees(text: string | RegExp) {
    return expect(this.page.getByText(text).filter({ visible: true }).first()).toBeVisible();
  }

  /** Opens a page, signed in with a token. */
  async enter(cluster: Cluster, path = '/', token = cluster.token) {
    await eventually(async () =>
      expect(
        await this.page.request.post(`${cluster.url}/session`, {
          headers: { authorization: `Bearer ${token}` },
        }),
      ).toBeOK(),
    );
    await this.page.goto(`${cluster.url}/_${path}`);
    await expect(this.button(/^Jump to/)).toBeVisible();
  }

  /** Opens a page and signs in at the OpenID provider. */
  async enterAs(name: string, cluster: Cluster, path: string) {
    await this.page.goto(`${cluster.url}/_${path}`);
    await this.click(this.link(/^Sign in with/));
    await signInAtProvider(this.page, name);
    await expect(this.button(/^Jump to/)).toBeVisible();
  }

  async click(target: Locator | string, key = 'Enter') {
    const element = typeof target === 'string' ? this.button(target) : target;
    this.clicks++;
    await (this.byKeyboard ? this.#pressOn(element, key) : element.click());
    // SvelteKit follows a link only after the next frame. Until then, input would go to the page that is being left.
    await this.page.waitForFunction(
      () => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve, 0, true))),
    );
  }

  async fill(label: string | RegExp, text: string) {
    const field = this.field(label);
    const type = await field.evaluate(({ type }: HTMLInputElement) => type);
    if (type === 'checkbox') return field.setChecked(text === 'on');
    const isSelect = type === 'select-one';
    if (!this.byKeyboard) return isSelect ? field.selectOption(text) : field.fill(text);
    await expect(field).toContainText(isSelect ? text : '');
    await this.#tabTo(field);
    if (!isSelect) return this.page.keyboard.insertText(text);
    // Typing an option's name would fail on a slow machine: type-ahead resets after a second.
    const steps = await field.evaluate(
      ({ options, selectedIndex }: HTMLSelectElement, text) =>
        [...options].findIndex(({ label }) => label === text) - selectedIndex,
      text,
    );
    await this.#step(steps, 'ArrowDown', 'ArrowUp');
  }

  async fillAll(values: Record<string, string>) {
    for (const [label, text] of Object.entries(values)) await this.fill(label, text);
  }

  async jump(text: string) {
    const before = this.page.url();
    await this.page.keyboard.press('Control+k');
    await this.fill('Jump to', text);
    await this.field('Jump to').press('Enter');
    await expect(this.page).not.toHaveURL(before);
  }

  /** Opens an action's dialog, fills it in and submits it. */
  async act(opener: Locator | string, values: Record<string, string> = {}) {
    await this.click(opener);
    await this.fillAll(values);
    await this.submit();
  }

  /** Submits the open dialog, and waits until the page shows the effect. */
  async submit() {
    const form = await this.dialog.elementHandle();
    await this.click(this.dialog.locator('button.primary'));
    await this.page.waitForFunction(
      (form) =>
        form?.isConnected
          ? form.querySelector('[role=alert]')
          : !document.querySelector('main[aria-busy=true]'),
      form,
      { polling: 20 },
    );
    expect(
      await form?.evaluate((form) => form.isConnected && form.querySelector('[role=alert]')?.textContent),
    ).toBe(false);
  }

  /** Fills in an action's dialog, then runs the CLI command that it shows instead of submitting. */
  async actByCommand(cluster: Cluster, opener: Locator | string, values: Record<string, string> = {}) {
    await this.click(opener);
    await this.fillAll(values);
    const command = await this.dialog.locator('pre').innerText();
    await this.click('Cancel');
    await cluster.shell(command);
  }

  async #pressOn(element: Locator, key: string) {
    await expect(element).toBeEnabled();
    await this.#tabTo(element);
    await this.page.keyboard.press(key);
  }

  async #step(steps: number, forward: string, back: string) {
    for (let left = Math.abs(steps); left > 0; left--)
      await this.page.keyboard.press(steps > 0 ? forward : back);
  }

  /** Presses Tab in batches of estimated length, because locating the target is slower than a key press. */
  async #tabTo(target: Locator) {
    for (let runs = 0; runs < TAB_RUNS_MAX; runs++) {
      const steps = await target.evaluate((element) => {
        const stops: (Element | null)[] = [...document.querySelectorAll<HTMLElement>('body *')].filter(
          (stop) => stop.tabIndex >= 0 && !stop.matches(':disabled') && stop.checkVisibility(),
        );
        const from = stops.indexOf(document.activeElement);
        return from < 0 ? 1 : stops.indexOf(element) - from;
      });
      if (!steps) return;
      await this.#step(steps, 'Tab', 'Shift+Tab');
    }
    throw new Error(`Tab does not reach ${target}`);
  }
}

export async function signInAtProvider(page: Page, name: string) {
  await page.locator('input[name=login]').fill(name);
  await page.locator('input[name=login]').press('Enter');
}
