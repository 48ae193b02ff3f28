/** The severity of a status. Each tone has a shape as well as a color. */
export type Tone = 'well' | 'off' | 'warn' | 'bad';
