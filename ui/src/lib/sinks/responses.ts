// The gateway stores a failure as one text, `reason: "response"`, in which the destination's response is escaped.
// This module is the UI's only reader of that format.

import type { Sink } from '#lib/sinks/states.ts';

/** A truncated text lacks the closing quote. */
const QUOTED_RESPONSE = /: "((?:[^"\\]|\\.)*)"?/;
const ESCAPES: Record<string, string> = { n: '\n', r: '', t: '\t' };

/** Undoes the quoting of the response in a webhook's failure. Control characters stay escaped. */
export function unquoteResponse(stored: string): string {
  return stored.replace(QUOTED_RESPONSE, (_, quoted: string) => {
    const response = quoted.replace(/\\(["'\\nrt])/g, (_, escaped) => ESCAPES[escaped] ?? escaped).trim();
    return response ? `: ${response}` : '';
  });
}

/** Before cluster version 10, only the responses of webhooks were stored in quotes. */
function isAlwaysQuoted(sink: Sink | undefined): boolean {
  return !!sink && 'Webhook' in sink.sink_type;
}

/** Returns a sink's failure for display. */
export function readableResponse(sink: Sink | undefined, stored: string): string {
  return isAlwaysQuoted(sink) ? unquoteResponse(stored) : stored;
}

/** Returns text from a displayed response as the gateway stores it, to filter by it. */
export function storedResponse(sink: Sink | undefined, text: string): string {
  return isAlwaysQuoted(sink) ? text.replace(/["\\]/g, '\\$&') : text;
}
