// Devices choose their own names, so a name may be crafted to impersonate another.

const INVISIBLE = /(?! )[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/gu;
// The joiners and selectors that are part of an emoji (Unicode TS #51) change how it looks, so they aren't hidden.
const PART_OF_EMOJI =
  /(?<=\p{ExtPict})\ufe0f|\ufe0f(?=\u20e3)|(?<=[\p{ExtPict}\p{EMod}]\ufe0f?)\u200d(?=\p{ExtPict})/uy;
const ALPHABETS = {
  Cyrillic: /\p{Script=Cyrillic}/u,
  Greek: /\p{Script=Greek}/u,
  Armenian: /\p{Script=Armenian}/u,
};
const LOOKALIKES = 'авекмнорстухіјѕԁαβεικνορτυχօս‐‑–—−';
const LATIN = 'abekmhopctyxijsdabeikvoptuxou-----';

/** Replaces invisible and bidirectional control characters with visible markers. */
export function withMarks(name: string): string {
  const mark = (character: string, at: number) => {
    PART_OF_EMOJI.lastIndex = at;
    if (PART_OF_EMOJI.test(name)) return character;
    return `‹U+${character.codePointAt(0)?.toString(16).toUpperCase().padStart(4, '0')}›`;
  };
  return name.replace(INVISIBLE, mark).replace(/^ | $/g, '␣');
}

/** Returns the name of a resource that has none of its own, as `derived_name` in `api-types` does. */
export function derivedName(prefix: string, id: string): string {
  return `${prefix}-${id.slice(-6).toLowerCase()}`;
}

/** Returns the lowercase Latin name that this name looks like. */
export function readsAs(name: string): string {
  return [...name.normalize('NFKC').replace(INVISIBLE, '').trim().toLowerCase()]
    .map((letter) => LATIN[LOOKALIKES.indexOf(letter)] ?? letter)
    .join('');
}

/** Returns warnings to show before a name is certified, given the existing names. */
export function nameWarnings(name: string, existing: string[]): string[] {
  const warnings = withMarks(name) === name ? [] : ['contains invisible characters'];
  for (const [alphabet, pattern] of Object.entries(ALPHABETS)) {
    const letter = name.match(pattern)?.[0];
    if (letter && /[a-z]/i.test(name)) warnings.push(`contains the ${alphabet} letter “${letter}”`);
  }
  const outline = (text: string) =>
    readsAs(text).replace(/[1i]/g, 'l').replaceAll('0', 'o').replaceAll('_', '-');
  const twin = existing.find((other) => outline(other) === outline(name));
  return twin ? [...warnings, `resembles the existing name ${withMarks(twin)}`] : warnings;
}

/** Compares a key with the one shown on a device, ignoring case and grouping. */
export function compareKey(key: string, shown: string): { tone: 'well' | 'off' | 'bad'; text: string } {
  const digits = shown.toLowerCase().replace(/^\s*0x|[\s:-]/g, '');
  const first = [...digits].findIndex((digit, index) => digit !== key[index]);
  if (first >= 0) return { tone: 'bad', text: `mismatch at digit ${first + 1}` };
  if (digits.length < key.length)
    return { tone: 'off', text: `${digits.length} of ${key.length} digits match so far` };
  return { tone: 'well', text: 'keys match' };
}

/** Returns whether a pasted list, in any format, contains the key. */
export function listHasKey(list: string, key: string): boolean {
  return list.toLowerCase().replace(/[ :-]/g, '').includes(key);
}

export function shortId(id: string): string {
  return id.length > 18 ? `${id.slice(0, 8)}…${id.slice(-6)}` : id;
}

/** Converts an API identifier, such as `create_organization`, to words. */
export function inWords(word: string): string {
  return word.replaceAll('_', ' ');
}

/** Formats a gateway message, which starts in lowercase and has no final period, as a sentence. */
export function asSentence(text: string): string {
  return text.replace(/^[a-z](?=[a-z']*( |$))/, (first) => first.toUpperCase()).replace(/[^.?]$/, '$&.');
}

/** Orders names as people do, with `unit-2` before `unit-10`. */
export const compareNames = new Intl.Collator('en', { numeric: true }).compare;
