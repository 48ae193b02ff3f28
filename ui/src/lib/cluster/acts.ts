import { to } from '$lib/address';
import { send } from '$lib/api/client';
import type { Schemas } from '$lib/api/routes';
import { type ClusterStatus, type Member, memberTone, membersByName } from '$lib/cluster/members';
import type { Act } from '$lib/forms/acts.svelte';
import { type Choice, Entered, REASON } from '$lib/forms/fields';
import { changedFields } from '$lib/forms/merge';
import { commandLine } from '$lib/text/shell';
import { TIME_UNITS, exactQuantity } from '$lib/text/units';

const CHANGE_MEMBERS = 'cluster-members:change';

export function initCluster(): Act {
  return {
    label: 'Make a new cluster…',
    permission: CHANGE_MEMBERS,
    withoutMajority: true,
    dialog: {
      title: 'Make a new cluster',
      submit: 'Make',
      text: 'The node that answers becomes a cluster of one, and can never join another. Open this page at the node itself, not at a load balancer.',
      command: () => commandLine('cluster init'),
    },
    run: () => send('post', '/cluster/init', {}),
  };
}

export function joinCluster(): Act {
  return {
    label: 'Join a cluster…',
    permission: CHANGE_MEMBERS,
    withoutMajority: true,
    dialog: {
      title: 'Join a cluster',
      submit: 'Join',
      fields: [
        {
          name: 'addresses',
          label: 'Peer addresses of members',
          hint: 'host:port, separated by commas.',
          required: true,
        },
      ],
      command: (form) => commandLine('cluster join', form.list('addresses')),
    },
    run: (form) => send('post', '/cluster/join', {}, { body: { addresses: form.list('addresses') } }),
  };
}

export function addMember(cluster: ClusterStatus): Act {
  return {
    label: 'Add a node…',
    permission: CHANGE_MEMBERS,
    dialog: {
      title: 'Add a node',
      submit: 'Add',
      text: 'Start the node with PEAT_BOOTSTRAP=wait and the key and token of this cluster. It gets a vote once it has caught up.',
      fields: [
        { name: 'peer_address', label: 'Peer address', placeholder: 'host:port', required: true },
        { name: 'learner_only', label: 'No vote until it is promoted by hand', kind: 'check' },
      ],
      command: (form) =>
        commandLine('cluster add', [form.text('peer_address')], {
          'learner-only': form.flag('learner_only'),
        }),
    },
    async run(form) {
      await send(
        'post',
        '/cluster/members',
        {},
        {
          body: { peer_address: form.text('peer_address'), learner_only: form.flag('learner_only') },
          revision: cluster.membership,
        },
      );
      return { message: 'The node is added.' };
    },
  };
}

export function promoteMember(cluster: ClusterStatus, node: Member): Act {
  const voters = membersByName(cluster)
    .filter(({ voter }) => voter)
    .map(({ node_id, name }): Choice => [node_id, name]);
  return {
    label: 'Promote…',
    permission: CHANGE_MEMBERS,
    dialog: {
      title: `Give ${node.name} a vote`,
      submit: 'Promote',
      fields: [
        {
          name: 'replaces',
          label: 'In place of',
          hint: 'A node that is replaced is removed for good.',
          choices: [['', 'no other node'], ...voters],
        },
      ],
      command: (form) => commandLine('cluster promote', [node.name], { replaces: form.text('replaces') }),
    },
    async run(form) {
      await send('post', '/cluster/members/{node_id}/promote', node, {
        body: { replaces: form.optional('replaces') },
        revision: cluster.membership,
      });
      return { message: `${node.name} has a vote.` };
    },
  };
}

export function transferLeadership(cluster: ClusterStatus, node: Member): Act {
  const leads = node.node_id === cluster.leader;
  // With a named successor, a repeated request can't hand the leadership back.
  const successor = leads
    ? cluster.nodes
        .filter((other) => other !== node && other.voter && memberTone(other) === 'well')
        .sort((one, other) => (one.lag ?? 0) - (other.lag ?? 0))
        .at(0)
    : node;
  return {
    label: leads ? 'Hand on leadership' : 'Make leader',
    permission: CHANGE_MEMBERS,
    async run() {
      await send('post', '/cluster/transfer', {}, { body: { to: successor?.node_id } });
      return { message: `${successor?.name ?? 'Another node'} leads now.` };
    },
  };
}

export function removeMember(cluster: ClusterStatus, node: Member): Act {
  return {
    label: 'Remove…',
    permission: CHANGE_MEMBERS,
    danger: true,
    dialog: {
      title: `Remove ${node.name}`,
      submit: 'Remove',
      text: 'The node ends, and can come back only with an empty data directory.',
      typed: node.name,
      fields: (form) => [
        { name: 'force', label: 'Even if too few voters answer without it', kind: 'check' },
        ...(form.flag('force') ? [{ ...REASON, required: true }] : []),
      ],
      command: (form) =>
        commandLine(
          'cluster remove',
          [node.name],
          form.flag('force') ? { force: true, reason: form.text('reason') } : {},
        ),
    },
    async run(form) {
      await send('delete', '/cluster/members/{node_id}', node, {
        body: form.flag('force') ? { force: true, reason: form.text('reason') } : {},
        revision: cluster.membership,
      });
      return { message: `${node.name} is removed.`, address: to`/cluster` };
    },
  };
}

export function finishUpgrade(cluster: ClusterStatus, version: number): Act {
  const down = cluster.nodes.filter(({ reachable }) => !reachable);
  const without = (form: Entered) => down.map(({ node_id }) => node_id).filter((id) => form.flag(id));
  return {
    label: 'Finish…',
    permission: 'cluster:upgrade',
    dialog: {
      title: `Finish the upgrade to version ${version}`,
      submit: 'Finish',
      text: 'Afterwards no node can go back to the build before.',
      typed: String(version),
      fields: down.map(({ node_id, name }) => ({
        name: node_id,
        label: `Without ${name}, which is lost or returns with a newer build`,
        kind: 'check',
      })),
      command: (form) => commandLine('cluster upgrade', [], { without: without(form).join(',') }),
    },
    async run(form) {
      const raised = await send('post', '/cluster/upgrade', {}, { body: { without: without(form) } });
      return { message: `The cluster has version ${raised.to}.` };
    },
  };
}

export function releaseCluster({ unknown }: Schemas['RestoredView']): Act {
  return {
    label: 'Release…',
    permission: 'cluster:release',
    dialog: {
      title: 'Release the restored cluster',
      submit: 'Release',
      text: `Meshes are observed and sinks get events again. What the backup does not know: ${unknown.join('; ')}.`,
      typed: 'release',
      command: () => commandLine('cluster release'),
    },
    run: () => send('post', '/cluster/release', {}),
  };
}

export function changeSettings(settings: Schemas['SettingsView']): Act {
  const bodyOf = (form: Entered) => ({
    upgrade: form.text<Schemas['Who']>('upgrade'),
    journal_retention_ms: form.milliseconds('journal_retention_ms'),
    idempotency_retention_ms: form.milliseconds('idempotency_retention_ms'),
  });
  return {
    label: 'Change…',
    permission: 'settings:update',
    dialog: {
      title: "Change the cluster's settings",
      submit: 'Save',
      changedBy: null,
      values: {
        upgrade: settings.upgrade,
        journal_retention_ms: exactQuantity(settings.journal_retention_ms, TIME_UNITS),
        idempotency_retention_ms: exactQuantity(settings.idempotency_retention_ms, TIME_UNITS),
      },
      fields: [
        { name: 'journal_retention_ms', label: 'Keep delivered events for', half: true, required: true },
        {
          name: 'idempotency_retention_ms',
          label: 'Keep answers to retries for',
          half: true,
          required: true,
        },
        {
          name: 'upgrade',
          label: 'Upgrades are finished',
          choices: [
            ['auto', 'automatically'],
            ['manual', 'by an operator'],
          ],
        },
      ],
    },
    async run(form, base) {
      await send('patch', '/cluster/settings', {}, { body: changedFields(bodyOf, form, base) });
      return { message: 'Saved.' };
    },
  };
}

export function saveBackups(): Act {
  return {
    label: 'Save now',
    permission: 'cluster:save-snapshot',
    async run() {
      await send('post', '/cluster/backups', {});
      return { message: 'The nodes are saving a snapshot.' };
    },
  };
}

export function moveSecrets(verb: 'rotate' | 'rewrap', key: string): Act {
  const [label, route] =
    verb === 'rotate'
      ? (['Rotate', '/cluster/keys/rotate'] as const)
      : (['Re-wrap', '/cluster/keys/rewrap'] as const);
  return {
    label: `${label}…`,
    permission: 'keys:rotate',
    dialog: {
      title: `${label} the sealing key`,
      submit: label,
      text: `Every sealed secret is wrapped with ${key}, while the cluster goes on serving. Keep the old key until this has finished.`,
      fields: [
        {
          name: 'rows_per_second',
          label: 'Secrets a second, at most',
          hint: '1 to 10 000, or empty for the default.',
        },
      ],
      command: (form) => commandLine(`keys ${verb}`, [], { rate: form.text('rows_per_second') }),
    },
    async run(form) {
      await send('post', route, {}, { body: { rows_per_second: form.integer('rows_per_second') } });
      return { message: 'The re-wrap has begun.' };
    },
  };
}
