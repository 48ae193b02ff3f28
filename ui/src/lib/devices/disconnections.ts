// Names the devices that an action would disconnect, before it runs.

import { readOnce } from '#lib/api/client.ts';
import type { InFormation, QueryOf, Schemas } from '#lib/api/routes.ts';
import type { Act, Outcome } from '#lib/forms/acts.svelte.ts';
import { withMarks } from '#lib/text/names.ts';
import { counted } from '#lib/text/units.ts';

const ROUTE = '/orgs/{org_id}/formations/{app_id}/affected-devices';
/** Maximum number of devices that a dialog names. */
const NAMED_MAX = 20;

type Device = Schemas['AffectedDevice'];

export function affectedDevices(
  { org_id, app_id }: InFormation,
  action?: QueryOf<typeof ROUTE>,
): Promise<Device[]> {
  return readOnce(ROUTE, { org_id, app_id }, action);
}

export function whoIsDisconnected(devices: Device[]): string {
  if (!devices.length) return 'No connected device is affected.';
  const names = devices.slice(0, NAMED_MAX).map(({ node_id, endpoint_id, addresses, connected }) => {
    const name = node_id ? withMarks(node_id) : endpoint_id.slice(0, 12);
    return `${name} (${connected ? addresses.join(', ') : 'offline'})`;
  });
  if (devices.length > NAMED_MAX) names.push(`and ${devices.length - NAMED_MAX} more`);
  return `This disconnects ${counted(devices.length, 'device')}: ${names.join(', ')}.`;
}

/** Runs an action immediately if it disconnects nobody, and otherwise after a confirmation. */
export async function confirmDisconnecting(
  devices: Device[],
  { label, permission, scope }: Pick<Act, 'label' | 'permission' | 'scope'>,
  run: (isConfirmed: boolean) => Promise<Outcome>,
): Promise<Outcome> {
  if (!devices.length) return run(false);
  const dialog = { title: 'Disconnect devices?', submit: label, text: whoIsDisconnected(devices) };
  return { next: { label, permission, scope, danger: true, dialog, run: () => run(true) } };
}
