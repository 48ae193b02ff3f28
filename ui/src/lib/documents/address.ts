import type { InFormation } from '#lib/api/routes.ts';
import { formationPage } from '#lib/formations/acts.ts';

export function documentPage(formation: InFormation, key: string): string {
  return `${formationPage(formation)}/documents/${encodeURIComponent(key)}`;
}
