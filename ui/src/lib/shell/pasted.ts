import { PAGES } from '#lib/root.ts';

/** Returns the page that shows an API path. Objects without a page of their own open as a row of their list. */
export function pageOfPath(path: string, formation?: string | null): string {
  return (
    PAGES +
    path
      .replace(/^\/orgs\/([^/]+)\/formations\/([^/]+)\/enrollments\/(\w+).*/, '/inbox?open=$1/$2/$3')
      .replace(
        /^(\/orgs\/[^/]+)\/tokens\/([^/]+)$/,
        formation ? `$1/formations/${formation}/tokens?open=$2` : '$1',
      )
      .replace(/^(\/orgs\/[^/]+\/sinks\/[^/]+)\/dead-letters\/(\d+)$/, '$1/dead-letters?open=$2')
      .replace(/^(\/orgs\/[^/]+\/sinks\/[^/]+)\/(status|cursor|recent-events)$/, '$1')
      .replace(/^(\/orgs\/[^/]+\/formations\/[^/]+)\/(?:peers|links)$/, '$1')
      .replace(/^(\/orgs\/[^/]+\/formations\/[^/]+)\/(?:presence|relays)$/, '$1/devices')
      .replace(/^(\/orgs\/[^/]+\/formations\/[^/]+\/documents\/[^/]+)\/versions$/, '$1?tab=versions')
      .replace(/^((?:\/orgs\/[^/]+|\/cluster)\/notifiers)\/[^/]+$/, '$1')
      .replace(/^(\/orgs\/[^/]+)\/(formations|usage)$/, '$1')
      .replace(/^(\/orgs\/[^/]+\/formations\/[^/]+)?\/enrollments$/, '/inbox')
      .replace(/^\/cluster\/(members|settings|vitals)$/, '/cluster')
      .replace(/^\/access\/bindings$/, '/access')
  );
}

/** Returns the page for a pasted API or UI URL, regardless of its host. */
export function pageOfPasted(text: string): string | undefined {
  const path = text
    .trim()
    .match(
      /^(?:https?:\/\/[^/]+(?:\/[\w.~-]+)*?)?(?:\/_)?(\/(?:orgs|cluster|access|inbox|enrollments)\b\S*)$/,
    )?.[1];
  return path && pageOfPath(path);
}
