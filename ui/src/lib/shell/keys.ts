import { goto } from '$app/navigation';
import { to } from '#lib/address.ts';
import { togglePause } from '#lib/api/watch.ts';
import { preferences, switchZone } from '#lib/preferences.svelte.ts';

/** How long `g` waits for its second key. */
const CHORD_MS = 1500;
let chordBegan = -Infinity;

function moveRow(step: number) {
  const rows = [...document.querySelectorAll<HTMLElement>('main [data-row]')].filter((row) =>
    row.querySelector('a, button'),
  );
  const current = rows.findIndex((row) => row.contains(document.activeElement));
  rows[Math.max(0, current + step)]?.querySelector<HTMLElement>('a, button')?.focus();
}

const SINGLE_KEYS: Record<string, (() => unknown) | undefined> = {
  '/': () => document.querySelector<HTMLElement>('[data-filter] :is(input, select)')?.focus(),
  '?': () => goto(to`/help`),
  j: () => moveRow(1),
  k: () => moveRow(-1),
  u: switchZone,
  p: togglePause,
};

/** Handles single-key shortcuts, unless the user is typing in a field or has disabled them. */
export function handleSingleKey(event: KeyboardEvent, pages: { key: string; href: string }[]) {
  const typing =
    (event.target as Element).closest('input:not([type=checkbox]), textarea, select') ||
    document.querySelector('dialog[open]');
  if (typing || event.ctrlKey || event.metaKey || event.altKey || preferences.singleKeys.value === 'off')
    return;
  const inChord = event.timeStamp - chordBegan < CHORD_MS;
  chordBegan = event.key === 'g' ? event.timeStamp : -Infinity;
  const destination = pages.find(({ key }) => key === event.key);
  // A key that is held down must not approve one device after another.
  const button = event.repeat
    ? null
    : document.querySelector<HTMLElement>(`[aria-keyshortcuts="${CSS.escape(event.key)}"]`);
  const action = inChord
    ? destination && (() => goto(destination.href))
    : (SINGLE_KEYS[event.key] ?? (button && (() => button.click())));
  if (!action) return;
  event.preventDefault();
  action();
}
