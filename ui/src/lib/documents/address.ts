import type { InFormation } from '$lib/api/routes';
import { formationPage } from '$lib/formations/acts';

export function documentPage(formation: InFormation, key: string): string {
  return `${formationPage(formation)}/documents/${encodeURIComponent(key)}`;
}

/** Returns the part of a key before the first colon. */
export function collectionOf(key: string): string {
  return key.includes(':') ? key.split(':')[0] : '';
}
