import { to } from '#lib/address.ts';
import { readOnce, send } from '#lib/api/client.ts';
import type { InFormation, InOrganization, Schemas } from '#lib/api/routes.ts';
import { affectedDevices, confirmDisconnecting } from '#lib/devices/disconnections.ts';
import { createToken } from '#lib/devices/tokens.ts';
import { PRESET_SUMMARY, savePolicies } from '#lib/formations/policies.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { DRY_RUN, effectsOf } from '#lib/forms/effects.ts';
import { Entered, type FieldSpec, REASON, reasonOption, toValues } from '#lib/forms/fields.ts';
import { changedFields } from '#lib/forms/merge.ts';
import { ID_HINT } from '#lib/organizations/acts.ts';
import { commandLine } from '#lib/text/shell.ts';
import { TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

export type Formation = Schemas['FormationView'];

export const POLICIES: Record<Schemas['Policy'], string> = {
  Controlled: 'controlled: devices need a token',
  Strict: 'strict: an operator approves each device',
  Open: 'open: any device may enroll',
};
export const MESH_ACCESS: Record<Schemas['Access'], string> = {
  automatic: 'certified devices, and those that connected before the first was certified',
  certified: 'certified devices only',
  secret: "any device with the formation's secret",
};

const ROUTE = '/orgs/{org_id}/formations/{app_id}';
const SETTINGS: FieldSpec[] = [
  {
    name: 'static_peers',
    label: 'Static peers',
    hint: 'Devices to dial, as comma-separated host:port or name@host:port.',
  },
  {
    name: 'certificate_validity_ms',
    label: 'Certificate validity',
    hint: 'A duration such as 30 d, or 0 to never expire.',
  },
  { name: 'mesh_access', label: 'Accept changes from', choices: Object.entries(MESH_ACCESS) },
  { name: 'shares_secret', label: "Share the formation's secret with enrolled devices", kind: 'check' },
];
/** Settings for the devices of a mesh that was taken over from a single-node gateway. */
const MIGRATION: FieldSpec[] = [
  {
    name: 'adopts_certificates',
    label: 'Adopt certificates that the mesh issued elsewhere',
    kind: 'check',
    advanced: true,
  },
  {
    name: 'unsigned_for',
    label: 'Allow unsigned enrollment for',
    kind: 'duration',
    hint: 'For devices of a single-node gateway: a duration of at most 90 d from now, or 0 to turn it off.',
    advanced: true,
  },
];
const POLICY: FieldSpec = { name: 'enrollment_policy', label: 'Policy', choices: Object.entries(POLICIES) };

export function formationName({ org_id, app_id }: InFormation): string {
  return `${org_id}/${app_id}`;
}

export function formationPage({ org_id, app_id }: InFormation): string {
  return to`/orgs/${org_id}/formations/${app_id}`;
}

function bodyOf(form: Entered) {
  return {
    enrollment_policy: form.text<Schemas['Policy']>('enrollment_policy'),
    static_peers: form.list('static_peers'),
    enrollment: {
      certificate_validity_ms: form.milliseconds('certificate_validity_ms'),
      mesh_access: form.optional<Schemas['Access']>('mesh_access'),
      shares_secret: form.flag('shares_secret'),
    },
  };
}

/** Like `bodyOf`, with the settings that only an existing formation's form has. */
function changesOf(form: Entered, { enrollment: stored }: Formation) {
  const body = bodyOf(form);
  const adopts = form.flag('adopts_certificates');
  const unsignedFor = form.milliseconds('unsigned_for');
  const enrollment = {
    ...body.enrollment,
    // An older cluster rejects this field, so it is sent only if it changes.
    adopts_certificates: adopts === !!stored.adopts_certificates ? undefined : adopts,
    unsigned_until: unsignedFor && Date.now() + unsignedFor,
  };
  return { ...body, enrollment };
}

export function createFormation({ org_id }: InOrganization): Act {
  const genesis: FieldSpec = {
    name: 'genesis',
    label: 'Genesis of an existing mesh',
    hint: 'Base64-encoded. Leave empty to create a new mesh.',
    secret: true,
  };
  const sharedPort: FieldSpec = {
    name: 'shared_port',
    label: 'Use the shared UDP port',
    hint: "Every device then needs a certificate. Can't be changed later.",
    kind: 'check',
  };
  const sharedKey: FieldSpec[] = [
    {
      name: 'shared_key',
      label: 'Shared key of an existing peat-node mesh',
      hint: 'PEAT_NODE_SHARED_KEY, instead of a genesis. The key alone then admits a device.',
      secret: true,
    },
    { name: 'device_app_id', label: 'App ID on those devices', hint: "If it differs from the formation's." },
  ];
  return {
    label: 'New formation',
    permission: 'formation:create',
    scope: { org_id },
    dialog: {
      title: `New formation in ${org_id}`,
      submit: 'Create',
      values: { shares_secret: 'true' },
      fields: [
        { name: 'app_id', label: 'ID', hint: ID_HINT, required: true },
        POLICY,
        {
          name: 'preset',
          label: "Use Peat's default collection policies (recommended)",
          hint: `${PRESET_SUMMARY} Otherwise nothing expires.`,
          kind: 'check',
        },
        ...[...SETTINGS, sharedPort, genesis, ...sharedKey].map((field) => ({ ...field, advanced: true })),
      ],
    },
    async run(form) {
      const body = {
        ...bodyOf(form),
        app_id: form.text('app_id'),
        genesis: form.optional('genesis'),
        shared_key: form.optional('shared_key'),
        device_app_id: form.optional('device_app_id'),
        shared_port: form.flag('shared_port') || undefined,
      };
      // The form's default must not override the API's default for a shared key or the shared port.
      if ((body.shared_key || body.shared_port) && body.enrollment.mesh_access === 'automatic')
        body.enrollment.mesh_access = undefined;
      const formation = await send('post', '/orgs/{org_id}/formations', { org_id }, { body });
      if (form.flag('preset')) await savePolicies(formation, { preset: true });
      return formation.enrollment_policy === 'Controlled' && !body.shared_key
        ? { address: `${formationPage(formation)}/tokens`, next: createToken(formation) }
        : { address: formationPage(formation) };
    },
  };
}

export function changeFormation(formation: Formation): Act {
  const { enrollment, enrollment_policy, static_peers, revision } = formation;
  return {
    label: 'Edit…',
    permission: 'formation:update',
    scope: formation,
    dialog: {
      title: `Edit ${formation.app_id}`,
      submit: 'Save',
      fields: [POLICY, ...SETTINGS, ...MIGRATION],
      changedBy: formation.changed_by,
      values: toValues({
        ...enrollment,
        enrollment_policy,
        static_peers,
        certificate_validity_ms: exactQuantity(enrollment.certificate_validity_ms, TIME_UNITS),
      }),
    },
    async run(form, base) {
      const changes = changedFields((entered) => changesOf(entered, formation), form, base);
      const mesh_access = changes.enrollment?.mesh_access;
      const devices = mesh_access ? await affectedDevices(formation, { mesh_access }) : [];
      const act = { label: 'Disconnect and save', permission: 'formation:update', scope: formation };
      return confirmDisconnecting(devices, act, async (isConfirmed) => {
        const body = { ...changes, disconnect_devices: isConfirmed || undefined };
        await send('patch', ROUTE, formation, { body, revision });
        return { message: 'Saved.' };
      });
    },
  };
}

export function toggleFormation(formation: Formation): Act {
  const active = formation.status === 'active';
  const act = { label: active ? 'Suspend' : 'Resume', permission: 'formation:update', scope: formation };
  return {
    ...act,
    run: async () =>
      confirmDisconnecting(active ? await affectedDevices(formation) : [], act, async () => {
        const changed = await send(
          'post',
          active ? '/orgs/{org_id}/formations/{app_id}/suspend' : '/orgs/{org_id}/formations/{app_id}/resume',
          formation,
        );
        return { message: `${changed.app_id} is ${changed.status}.`, undo: toggleFormation(changed) };
      }),
  };
}

export function showCredentials({ org_id, app_id }: InFormation): Act {
  return {
    label: 'Credentials…',
    permission: 'formation:export-credentials',
    scope: { org_id, app_id },
    dialog: {
      title: `Show the credentials of ${app_id}`,
      submit: 'Show',
      text: 'Anyone with these credentials can join the formation. Viewing them is recorded in the audit log.',
      command: () => commandLine('formation credentials', [app_id], { org: org_id }),
    },
    async run() {
      const { credentials } = await readOnce('/orgs/{org_id}/formations/{app_id}/credentials', {
        org_id,
        app_id,
      });
      return {
        secret: {
          title: `Credentials of ${app_id}`,
          text: 'Pass these to devices unchanged.',
          value: credentials,
          file: `${app_id}.credentials`,
        },
      };
    },
  };
}

export function deleteFormation(formation: Formation): Act {
  const { org_id, app_id, revision } = formation;
  return {
    label: 'Delete…',
    permission: 'formation:delete',
    scope: formation,
    danger: true,
    dialog: {
      title: `Delete ${app_id}`,
      submit: 'Delete',
      typed: app_id,
      fields: [
        {
          name: 'send_deletions',
          label: 'Delete its documents from the sinks',
          kind: 'check',
          hint: 'Sends each sink a deletion for every document. Otherwise, the destinations keep them.',
        },
        REASON,
      ],
      preview: () => effectsOf(send('delete', ROUTE, formation, DRY_RUN)),
      command: (form) =>
        commandLine('formation delete', [app_id], {
          org: org_id,
          'send-deletions': form.flag('send_deletions'),
          ...reasonOption(form),
        }),
    },
    async run(form) {
      const query = { send_deletions: form.flag('send_deletions') || undefined };
      await send('delete', ROUTE, formation, { revision, query, reason: form.text('reason') });
      return { message: `Deleted ${app_id}.`, address: to`/orgs/${org_id}` };
    },
  };
}
