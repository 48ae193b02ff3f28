import { send } from '#lib/api/client.ts';
import type { InFormation, Schemas } from '#lib/api/routes.ts';
import type { Tone } from '#lib/components/tone.ts';
import { affectedDevices, whoIsDisconnected } from '#lib/devices/disconnections.ts';
import { RIGHTS_FIELDS, rightsOf } from '#lib/devices/rights.ts';
import { formationPage } from '#lib/formations/acts.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { REASON } from '#lib/forms/fields.ts';
import { asSentence, nameWarnings, withMarks } from '#lib/text/names.ts';
import { commandLine } from '#lib/text/shell.ts';
import { counted } from '#lib/text/units.ts';

type Certificate = Schemas['CertificateView'];

export function certificatePage(formation: InFormation, nodeId: string): string {
  return `${formationPage(formation)}/certificates/${encodeURIComponent(nodeId)}`;
}

/** Devices renew after two thirds of a certificate's lifetime. Renewal is overdue after three quarters. */
export function renewalIsOverdue({ revoked, issued_at, valid_until }: Certificate, now: number): boolean {
  return !revoked && !!valid_until && now < valid_until && now - issued_at > 0.75 * (valid_until - issued_at);
}

export function certificateState(certificate: Certificate, now: number): { tone: Tone; text: string } {
  if (certificate.revoked) return { tone: 'bad', text: 'revoked' };
  if ((certificate.valid_until ?? Infinity) <= now) return { tone: 'off', text: 'expired' };
  return renewalIsOverdue(certificate, now)
    ? { tone: 'warn', text: 'not renewed' }
    : { tone: 'well', text: 'valid' };
}

export function issueCertificate(formation: InFormation): Act {
  return {
    label: 'Issue…',
    permission: 'certificate:issue',
    scope: formation,
    dialog: {
      title: 'Issue a certificate',
      submit: 'Issue',
      fields: (form) => [
        {
          name: 'node_id',
          label: 'Device name',
          required: true,
          hint: nameWarnings(form.text('node_id'), []).map(asSentence).join(' '),
        },
        {
          name: 'public_key',
          label: 'Public key',
          hint: "Ed25519, 64 hexadecimal digits. Leave it empty for a peat-node: its key is derived from its name, and the certificate doesn't expire by default.",
        },
        ...RIGHTS_FIELDS,
      ],
    },
    async run(form) {
      const public_key = form.text('public_key').replace(/[\s:]/g, '').toLowerCase();
      const { node_id } = await send('post', '/orgs/{org_id}/formations/{app_id}/certificates', formation, {
        body: {
          ...rightsOf(form),
          node_id: form.text('node_id'),
          ...(public_key ? { public_key } : { derive_key: true }),
        },
      });
      return { address: certificatePage(formation, node_id) };
    },
  };
}

export function registerCertificate(formation: InFormation): Act {
  return {
    label: 'Register…',
    permission: 'certificate:issue',
    scope: formation,
    dialog: {
      title: 'Register a certificate',
      submit: 'Register',
      text: 'Registers a certificate that was signed in the field by a device with permission to enroll others.',
      fields: [{ name: 'certificate', label: 'Certificate (hex)', kind: 'lines', required: true }],
    },
    async run(form) {
      const { node_id } = await send(
        'post',
        '/orgs/{org_id}/formations/{app_id}/delegated-certificates',
        formation,
        { body: { certificate: form.text('certificate').replace(/\s/g, '') } },
      );
      return { address: certificatePage(formation, node_id) };
    },
  };
}

export function revokeCertificate(
  { org_id, app_id }: InFormation,
  { node_id, public_key }: Pick<Certificate, 'node_id' | 'public_key'>,
  eject = false,
): Act {
  const verb = eject ? 'Eject' : 'Revoke';
  const reach =
    "The gateway closes the device's connections and never certifies its key again. This does not affect devices that already hold its certificate (until they restart) or devices that don't require one, because the revoked device still has the formation's secret. Its writes still arrive if a neighbor relays them; received_from then names the neighbor. If the device is in the wrong hands, also replace the secret on the formation's Rotation page.";
  return {
    label: `${verb}…`,
    permission: 'certificate:revoke',
    scope: { org_id, app_id },
    danger: true,
    dialog: {
      title: `${verb} ${node_id}`,
      submit: verb,
      typed: node_id,
      text: eject ? `This also revokes every certificate that the device has signed. ${reach}` : reach,
      fields: [
        { ...REASON, required: true },
        { name: 'keep_token', label: 'Keep its enrollment token usable', kind: 'check' },
      ],
      preview: () =>
        affectedDevices({ org_id, app_id }, { revoke: node_id, public_key, eject }).then(whoIsDisconnected),
      command: (form) =>
        commandLine('certificate revoke', [node_id], {
          org: org_id,
          formation: app_id,
          reason: form.text('reason'),
          eject,
          'public-key': public_key,
          'keep-token': form.flag('keep_token'),
        }),
    },
    async run(form) {
      const {
        others,
        revoked_token,
        token_devices = [],
        next_steps = [],
      } = await send(
        'post',
        '/orgs/{org_id}/formations/{app_id}/certificates/{node_id}/revoke',
        { org_id, app_id, node_id },
        {
          body: {
            reason: form.text('reason'),
            eject,
            public_key,
            keep_token: form.flag('keep_token') || undefined,
          },
        },
      );
      const sentences = [
        `Revoked ${withMarks(node_id)}${others ? ` and ${counted(others, 'other')}` : ''}.`,
        revoked_token && 'Its enrollment token is revoked.',
        token_devices.length &&
          `These devices also enrolled with it: ${token_devices.map(withMarks).join(', ')}.`,
        ...next_steps.map((step) => `But ${step}.`),
      ];
      return { message: sentences.filter(Boolean).join(' ') };
    },
  };
}
