type Units = [name: string, size: number][];

export const DAY_MS = 86_400_000;
export const TIME_UNITS: Units = [
  ['d', DAY_MS],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1000],
  ['ms', 1],
];
export const BYTE_UNITS: Units = [
  ['TiB', 2 ** 40],
  ['GiB', 2 ** 30],
  ['MiB', 2 ** 20],
  ['KiB', 1024],
  ['B', 1],
];
const NUMBERS = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });

/** Groups digits with narrow spaces, which can't be mistaken for a decimal separator in any locale. */
export function amount(value: number): string {
  return NUMBERS.format(value >= 100 ? Math.round(value) : value).replaceAll(',', '\u202f');
}

export function counted(value: number, one: string, many = `${one}s`): string {
  return `${amount(value)} ${value === 1 ? one : many}`;
}

/** Formats the number of rows that match a filter. The count may be a lower bound. */
export function matches(count: number, exact: boolean): string {
  return `${exact ? '' : 'at least '}${counted(count, 'match', 'matches')}`;
}

export function byteSize(value: number): string {
  const [name, size] = BYTE_UNITS.find(([, size]) => value >= size) ?? ['B', 1];
  return `${amount(value / size)} ${name}`;
}

/** Formats a duration in its largest unit, or in two units if one would be too coarse: `2 h 5 min`. */
export function duration(ms: number): string {
  const index = TIME_UNITS.findIndex(([, size]) => ms >= size);
  if (index < 0) return '0 s';
  const [name, size] = TIME_UNITS[index];
  const whole = Math.floor(ms / size);
  if (whole >= 10 || size <= 60_000) return `${whole} ${name}`;
  const [smallName, smallSize] = TIME_UNITS[index + 1];
  const rest = Math.floor((ms % size) / smallSize);
  return rest ? `${whole} ${name} ${rest} ${smallName}` : `${whole} ${name}`;
}

/** Formats a quantity for a form, so that it round-trips exactly through `parseDuration` or `parseBytes`. */
export function exactQuantity(value: number | null | undefined, units: Units): string {
  if (!value) return String(value ?? '');
  const [name, size] = units.find(([, size]) => value % size === 0) ?? ['', 1];
  return `${value / size} ${name}`;
}

/** Parses `512 MiB` or `1.5 GiB`. Returns NaN for anything else. Only zero may omit the unit. */
export function parseBytes(text: string): number {
  if (text.trim() === '0') return 0;
  let sum = 0;
  const rest = text.toLowerCase().replace(/(\d+(?:\.\d+)?)\s*([a-z]+)/g, (_, digits, unit) => {
    sum += digits * (BYTE_UNITS.find(([name]) => name.toLowerCase() === unit)?.[1] ?? NaN);
    return '';
  });
  return rest.trim() ? NaN : Math.round(sum);
}

export function sumOf<T>(items: T[], value: (item: T) => number): number {
  return items.reduce((sum, item) => sum + value(item), 0);
}
