// Devices choose their own names, so a name may be made to pass for another one.

const INVISIBLE = /(?! )[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/gu;
const ALPHABETS = {
  Cyrillic: /\p{Script=Cyrillic}/u,
  Greek: /\p{Script=Greek}/u,
  Armenian: /\p{Script=Armenian}/u,
};
const LOOKALIKES = 'авекмнорстухіјѕԁαβεικνορτυχօս‐‑–—−';
const LATIN = 'abekmhopctyxijsdabeikvoptuxou-----';

/** Draws invisible and direction characters as marks. */
export function withMarks(name: string): string {
  const mark = (character: string) =>
    `‹U+${character.codePointAt(0)?.toString(16).toUpperCase().padStart(4, '0')}›`;
  return name.replace(INVISIBLE, mark).replace(/^ | $/g, '␣');
}

/** Returns the lower-case Latin name that a reader would take this one for. */
export function readsAs(name: string): string {
  return [...name.normalize('NFKC').replace(INVISIBLE, '').trim().toLowerCase()]
    .map((letter) => LATIN[LOOKALIKES.indexOf(letter)] ?? letter)
    .join('');
}

/** Returns what an operator should know before certifying a name beside the existing ones. */
export function nameWarnings(name: string, existing: string[]): string[] {
  const warnings = withMarks(name) === name ? [] : ['it has invisible characters'];
  for (const [alphabet, pattern] of Object.entries(ALPHABETS)) {
    const letter = name.match(pattern)?.[0];
    if (letter && /[a-z]/i.test(name)) warnings.push(`its “${letter}” is ${alphabet}`);
  }
  const outline = (text: string) =>
    readsAs(text).replace(/[1i]/g, 'l').replaceAll('0', 'o').replaceAll('_', '-');
  const twin = existing.find((other) => outline(other) === outline(name));
  return twin ? [...warnings, `there is a ${withMarks(twin)} already`] : warnings;
}

/** Compares a key with what a device shows, in any case and grouping. */
export function compareKey(key: string, shown: string): { tone: 'well' | 'off' | 'bad'; text: string } {
  const digits = shown.toLowerCase().replace(/^\s*0x|[\s:-]/g, '');
  const first = [...digits].findIndex((digit, index) => digit !== key[index]);
  if (first >= 0) return { tone: 'bad', text: `differs from digit ${first + 1} on` };
  if (digits.length < key.length)
    return { tone: 'off', text: `${digits.length} of ${key.length} digits match so far` };
  return { tone: 'well', text: 'the same key' };
}

/** Says whether a pasted list, in any layout, has the key. */
export function listHasKey(list: string, key: string): boolean {
  return list.toLowerCase().replace(/[ :-]/g, '').includes(key);
}

export function shortId(id: string): string {
  return id.length > 18 ? `${id.slice(0, 8)}…${id.slice(-6)}` : id;
}

/** Turns a word of the API, such as `create_organization`, into prose. */
export function inWords(word: string): string {
  return word.replaceAll('_', ' ').replace('organization', 'organisation').replace('enrollment', 'enrolment');
}

/** The gateway's messages begin in lower case and have no full stop. */
export function asSentence(text: string): string {
  return text.replace(/^[a-z](?=[a-z']*( |$))/, (first) => first.toUpperCase()).replace(/[^.]$/, '$&.');
}
