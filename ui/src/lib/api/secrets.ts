const TRIES_MAX = 3;

/**
 * Creates an object that has a secret. The response to a retried request omits the secret, so if the first
 * response is lost, the object is revoked and created again.
 */
export async function obtainSecret<Made>(
  make: () => Promise<Made>,
  secretOf: (made: Made) => string | null | undefined,
  revoke: (made: Made) => Promise<unknown>,
) {
  for (let tries = 1; tries <= TRIES_MAX; tries++) {
    const made = await make();
    const value = secretOf(made);
    if (value)
      return {
        made,
        value,
        text: `This secret is shown only once.${tries > 1 ? ' An earlier secret was lost in transit and has been revoked.' : ''}`,
      };
    await revoke(made);
  }
  throw new Error(
    'The secret was lost in transit several times and has been revoked. Try again when the network is stable.',
  );
}
