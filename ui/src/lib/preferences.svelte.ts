/** A setting that is stored in this browser. */
class Preference {
  #key: string;
  #value: string;

  constructor(name: string, initial: string) {
    this.#key = `peat.${name}`;
    this.#value = $state(globalThis.localStorage?.getItem(this.#key) ?? initial);
  }

  get value() {
    return this.#value;
  }

  set value(value) {
    this.#value = value;
    globalThis.localStorage?.setItem(this.#key, value);
  }
}

export const preferences = {
  theme: new Preference('theme', 'system'),
  zone: new Preference('zone', 'local'),
  singleKeys: new Preference('single-keys', 'on'),
  chartRange: new Preference('chart-range', '24 h'),
  organization: new Preference('organization', ''),
  /** The organization whose provider was last used to sign in. */
  signInOrganization: new Preference('sign-in-organization', ''),
  formation: new Preference('formation', ''),
};

export function switchZone() {
  preferences.zone.value = preferences.zone.value === 'utc' ? 'local' : 'utc';
}
