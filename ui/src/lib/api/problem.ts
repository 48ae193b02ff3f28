import type { Schemas } from '$lib/api/routes';

/** A refusal by the gateway, or a failure on the way there. Status 0 means that no answer came. */
export class Problem extends Error {
  constructor(
    readonly status: number,
    readonly code: string,
    detail: string,
    readonly requestId = '',
    readonly fields: Schemas['FieldProblem'][] = [],
  ) {
    super(detail);
  }

  static from(error: unknown): Problem {
    return error instanceof Problem
      ? error
      : new Problem(0, '', error instanceof Error ? error.message : String(error));
  }

  static ofField(name: string, detail: string): Problem {
    return new Problem(0, '', detail, '', [{ pointer: `/${name}`, detail }]);
  }

  static async ofResponse(response: Response): Promise<Problem> {
    // A proxy's error page is not JSON.
    const body: Partial<Schemas['Problem']> = await response.json().catch(() => ({}));
    return new Problem(
      response.status,
      body.code ?? 'unreachable',
      body.detail ?? `A proxy in front of the gateway answered ${response.status}.`,
      body.request_id,
      body.errors,
    );
  }

  /** Whether another node, or a later try, may answer differently. */
  get transient() {
    return [0, 502, 503, 504].includes(this.status);
  }

  /** Whether the node that answered is older than this UI. */
  get needsUpgrade() {
    return ['unknown_path', 'version_not_enabled'].includes(this.code);
  }
}
