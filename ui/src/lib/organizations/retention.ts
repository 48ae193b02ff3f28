// Converts a history retention setting from a form, and to words and CLI options.

import type { Schemas } from '#lib/api/routes.ts';
import type { Entered } from '#lib/forms/fields.ts';
import { spellOut } from '#lib/text/durations.ts';
import { BYTE_UNITS, TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

type Retention = Schemas['HistoryRetentionBody'];

export function retentionOf(form: Entered): Retention {
  return { max_age_ms: form.milliseconds('max_age_ms'), max_bytes: form.bytes('max_bytes') };
}

function limits({ max_age_ms, max_bytes }: Retention): string[] {
  return [exactQuantity(max_age_ms, TIME_UNITS), exactQuantity(max_bytes, BYTE_UNITS)];
}

export function retentionInWords({ max_age_ms, max_bytes }: Retention): string {
  const age = max_age_ms && spellOut(max_age_ms);
  return [age, exactQuantity(max_bytes, BYTE_UNITS)].filter(Boolean).join(' and ');
}

export function retentionOptions(retention: Retention) {
  const [age, size] = limits(retention).map((limit) => limit.replace(' ', ''));
  return { 'max-age': age, 'max-bytes': size };
}
