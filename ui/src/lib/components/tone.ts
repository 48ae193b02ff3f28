/** How a thing is doing. Each tone has a shape as well as a colour. */
export type Tone = 'well' | 'off' | 'warn' | 'bad';
