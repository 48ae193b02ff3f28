import { error, redirect } from '@sveltejs/kit';
import { PAGES } from '#lib/root.ts';
import { pageOfPath } from '#lib/shell/pasted.ts';

/** Redirects an API path that has no page of its own to the page that shows it. */
export function load({ url }) {
  const address = pageOfPath(url.pathname.slice(PAGES.length));
  if (address === url.pathname) error(404);
  redirect(307, address);
}
