import type { Schemas } from '#lib/api/routes.ts';

/** An error response from the gateway, or a network failure. Status 0 means that there was no response. */
export class Problem extends Error {
  constructor(
    readonly status: number,
    readonly code: string,
    detail: string,
    readonly requestId = '',
    readonly fields: Schemas['FieldProblem'][] = [],
    /** The approval that the two-person rule demands. */
    readonly approval?: Schemas['RequiredApproval'],
    /** Distinguishes errors that share a code. Nodes with an older build omit it. */
    readonly subcode?: string,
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
      body.detail ?? `A proxy in front of the gateway returned status ${response.status}.`,
      body.request_id,
      body.errors,
      body.approval,
      body.subcode,
    );
  }

  /** Whether a retry, later or on another node, may succeed. */
  get transient() {
    return [0, 502, 503, 504].includes(this.status);
  }

  /** Whether the node that responded is older than this UI. */
  get needsUpgrade() {
    return (
      ['unknown_path', 'version_not_enabled'].includes(this.code) || this.subcode === 'unknown_parameter'
    );
  }
}
