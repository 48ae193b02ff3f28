// An audit entry stores its target as `kind/path`, optionally followed by `: note`. This module is the UI's only
// reader of that format.

import { shortId } from '#lib/text/names.ts';

const SINK_PATH = /^(sink\/[^/]+\/)(\w+)/;
const KIND = /^[\w-]+\//;
/** A path that ends in a generated ID tells a reader less than the note that follows it. */
const OPAQUE_PATH = /^\S*[0-9a-f]{24}: /;
const LONG_ID = /\w{26,}/g;

/** Formats a target, showing a sink by name. Omits the target's kind, which the action already includes. */
export function targetName(stored: string, sinkNameOf: (sink_id: string) => string): string {
  return stored
    .replace(SINK_PATH, (_, prefix, sink_id) => prefix + sinkNameOf(sink_id))
    .replace(KIND, '')
    .replace(OPAQUE_PATH, '')
    .replace(LONG_ID, shortId);
}

/** Returns the ID of the node that a target is, unless the target names it too. */
export function targetNode(stored: string): string | undefined {
  return stored.match(/^node\/(\w+)(?:$| replaces )/)?.[1];
}
