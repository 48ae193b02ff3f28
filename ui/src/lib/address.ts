// A page's URL is `/_` plus the API path of its resource. Filters and expanded rows are in the query string.

import { goto } from '$app/navigation';
import { page } from '$app/state';
import { PAGES } from '#lib/root.ts';

/** Builds a page URL from a template, encoding each value. */
export function to(parts: TemplateStringsArray, ...values: (string | number)[]): string {
  return PAGES + String.raw(parts, ...values.map(encodeURIComponent));
}

export function param(name: string): string {
  return page.url.searchParams.get(name) ?? '';
}

/** Returns the named query parameters, to be passed on to the API. */
export function pickParams<Name extends string>(...names: Name[]) {
  return Object.fromEntries(names.map((name) => [name, param(name).trim()])) as Record<Name, string>;
}

export function numberParam(name: string): number | undefined {
  return Number(param(name)) || undefined;
}

/** Updates the query string in place. An empty value removes its parameter. */
export function setParams(values: Record<string, string | number>) {
  const url = new URL(location.href);
  for (const [name, value] of Object.entries(values)) {
    if (value === '') url.searchParams.delete(name);
    else url.searchParams.set(name, String(value));
  }
  return goto(url, { replace: true, reset: false });
}
