const TRIES_MAX = 3;

/**
 * Makes something that has a secret. The answer to a repeated request lacks the secret, so what was made
 * under a lost answer is revoked and made anew.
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
        value,
        text: `This is the only time that it is shown.${tries > 1 ? ' A first secret was lost on the way; that one is revoked.' : ''}`,
      };
    await revoke(made);
  }
  throw new Error(
    'The secret was lost on the way several times, and is revoked. Try again when the network is steady.',
  );
}
