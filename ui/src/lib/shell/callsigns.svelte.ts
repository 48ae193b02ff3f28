import { readOnce } from '#lib/api/client.ts';
import { connection } from '#lib/api/connection.svelte.ts';
import { Problem } from '#lib/api/problem.ts';
import type { InFormation } from '#lib/api/routes.ts';
import { deviceId, deviceName, devicePage } from '#lib/devices/presence.ts';
import { unitOnMap } from '#lib/devices/units.ts';
import { documentPage } from '#lib/documents/address.ts';
import { LABEL_FIELDS, labelsOf } from '#lib/map/units.ts';
import type { Hit } from '#lib/shell/pages.ts';
import { withMarks } from '#lib/text/names.ts';

const CALLSIGNS_MAX = 5;
/** Longer text isn't looked up as a callsign. It may be a pasted secret, which the audit log must not record. */
export const CALLSIGN_CHARACTERS_MAX = 24;
/** How long typing must pause before a callsign is looked up. */
const TYPING_PAUSE_MS = 500;

/** Finds devices and documents by callsign. Each lookup is an audited scan, so it runs once, and one at a time. */
export class CallsignSearch {
  result = $state.raw<{ text: string; hits: Hit[]; problem?: Problem }>();
  #running = Promise.resolve();

  /** Looks the text up after a pause, unless the returned function is called first. An erasure repeats it. */
  schedule(formation: InFormation, text: string): () => void {
    void connection.erasures;
    let isWanted = true;
    const timer = setTimeout(() => {
      this.#running = this.#running.then(() => (isWanted ? this.#run(formation, text) : undefined));
    }, TYPING_PAUSE_MS);
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }

  async #run(formation: InFormation, text: string) {
    try {
      const hits = await Promise.all([findDevices(formation, text), findDocuments(formation, text)]);
      this.result = { text, hits: hits.flat() };
    } catch (error) {
      this.result = { text, hits: [], problem: Problem.from(error) };
    }
  }
}

async function findDevices(formation: InFormation, text: string): Promise<Hit[]> {
  const devices = await readOnce('/orgs/{org_id}/formations/{app_id}/devices', formation, {
    q: text,
    units: true,
  });
  // The palette already lists those whose own name matches.
  const matching = devices.filter(({ unit }) => unit?.callsign?.toLowerCase().includes(text.toLowerCase()));
  return matching.slice(0, CALLSIGNS_MAX).map((device) => ({
    name: device.unit?.callsign ?? '',
    note: `device ${withMarks(deviceName(device))}`,
    href: devicePage(formation, deviceId(device)),
  }));
}

async function findDocuments(formation: InFormation, text: string): Promise<Hit[]> {
  const { documents } = await readOnce('/orgs/{org_id}/formations/{app_id}/query', formation, {
    filter: LABEL_FIELDS.map((field) => `${field} co ${JSON.stringify(text)}`).join(' or '),
    fields: LABEL_FIELDS.join(),
    limit: CALLSIGNS_MAX,
  });
  return documents.map(({ doc_id, content, position }) => ({
    name: labelsOf(content).find((label) => label.toLowerCase().includes(text.toLowerCase())) ?? doc_id,
    note: `callsign of ${withMarks(doc_id)}${position ? ', on the map' : ''}`,
    href: position ? unitOnMap(formation, doc_id) : documentPage(formation, doc_id),
  }));
}
