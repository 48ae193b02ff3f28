import { requestUrl } from '#lib/root.ts';
import { parseDuration } from '#lib/text/durations.ts';
import { TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

export function shellWord(value: string | number): string {
  const text = String(value);
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/** Builds a `peat-gateway` command. Omits empty options. No value can become shell syntax or a flag. */
export function commandLine(
  command: string,
  operands: string[] = [],
  options: Record<string, string | string[] | boolean | null | undefined> = {},
): string {
  const flags = Object.entries(options).flatMap(([name, given]) =>
    [given].flat().flatMap((value) => {
      if (!value) return [];
      return value === true
        ? `--${name}`
        : `--${name}${value.startsWith('-') ? '=' : ' '}${shellWord(value)}`;
    }),
  );
  const words = operands.map(shellWord);
  const rest = operands.some((operand) => operand.startsWith('-'))
    ? [...flags, '--', ...words]
    : [...words, ...flags];
  return ['peat-gateway', command, ...rest].join(' ');
}

/** Converts a duration to a single unit, so that it needs no quotes: `1 h 30 min` becomes `90min`. */
export function periodOption(typed: string): string {
  const { ms } = parseDuration(typed);
  return ms ? exactQuantity(ms, TIME_UNITS).replace(' ', '') : typed;
}

/** Builds a curl command, for requests that have no CLI equivalent. */
export function curlLine(method: string, path: string, body?: object): string {
  const json = body ? ` --json ${shellWord(JSON.stringify(body))}` : '';
  return `curl -X ${method} -H "Authorization: Bearer $PEAT_ADMIN_TOKEN" ${shellWord(location.origin + requestUrl(path))}${json}`;
}
