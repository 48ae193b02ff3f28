import type { InFormation } from '$lib/api/routes';
import { formationPage } from '$lib/formations/acts';

export function documentPage(formation: InFormation, key: string): string {
  return `${formationPage(formation)}/documents/${encodeURIComponent(key)}`;
}
