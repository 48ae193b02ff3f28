import { to } from '#lib/address.ts';
import { readOnce, send } from '#lib/api/client.ts';
import type { Schemas } from '#lib/api/routes.ts';
import { type ClusterStatus, type Member, memberState, membersByName } from '#lib/cluster/members.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { type Choice, Entered, REASON } from '#lib/forms/fields.ts';
import { changedFields } from '#lib/forms/merge.ts';
import { sinkName } from '#lib/sinks/states.ts';
import { commandLine } from '#lib/text/shell.ts';
import { TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

const CHANGE_MEMBERS = 'cluster-members:change';

export function initCluster(): Act {
  return {
    label: 'Create a cluster…',
    permission: CHANGE_MEMBERS,
    withoutMajority: true,
    dialog: {
      title: 'Create a cluster',
      submit: 'Create',
      text: 'The node that receives this request becomes a single-node cluster and can never join another. Open this page directly on that node, not through a load balancer.',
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
          label: 'Peer addresses of existing members',
          hint: 'Comma-separated host:port addresses.',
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
      text: "Start the node with PEAT_BOOTSTRAP=wait and this cluster's key and token. It becomes a voter once it has caught up.",
      fields: [
        { name: 'peer_address', label: 'Peer address', placeholder: 'host:port', required: true },
        { name: 'learner_only', label: 'Keep as a learner until promoted manually', kind: 'check' },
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
      return { message: 'Node added.' };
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
      title: `Promote ${node.name} to voter`,
      submit: 'Promote',
      fields: [
        {
          name: 'replaces',
          label: 'Replaces',
          hint: 'The replaced node is removed permanently.',
          choices: [['', 'none'], ...voters],
        },
      ],
      command: (form) => commandLine('cluster promote', [node.name], { replaces: form.text('replaces') }),
    },
    async run(form) {
      await send('post', '/cluster/members/{node_id}/promote', node, {
        body: { replaces: form.optional('replaces') },
        revision: cluster.membership,
      });
      return { message: `Promoted ${node.name} to voter.` };
    },
  };
}

export function transferLeadership(cluster: ClusterStatus, node: Member): Act {
  const leads = node.node_id === cluster.leader;
  const successor = leads
    ? cluster.nodes
        .filter((other) => other !== node && other.voter && memberState(cluster, other).tone === 'well')
        .sort((one, other) => (one.lag ?? 0) - (other.lag ?? 0))
        .at(0)
    : node;
  return {
    label: leads ? 'Transfer leadership' : 'Make leader',
    permission: CHANGE_MEMBERS,
    obstacle: successor?.reachable
      ? undefined
      : `${leads ? 'No other voter is healthy' : `${node.name} doesn't respond`}, so leadership can't be transferred.`,
    async run() {
      // Each attempt costs an election, and reconnects every device.
      await send('post', '/cluster/transfer', {}, { body: { to: successor?.node_id }, isRetried: false });
      return { message: `${successor?.name} is now the leader.` };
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
      text: 'The node exits, and can rejoin only with an empty data directory.',
      typed: node.name,
      fields: (form) => [
        { name: 'force', label: 'Force removal, even if too few other voters are reachable', kind: 'check' },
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
      return { message: `Removed ${node.name}.`, address: to`/cluster` };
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
      text: 'After this, no node can be rolled back to the previous build.',
      typed: String(version),
      fields: down.map(({ node_id, name }) => ({
        name: node_id,
        label: `Proceed without ${name}, which is lost or will return with a newer build`,
        kind: 'check',
      })),
      command: (form) => commandLine('cluster upgrade', [], { without: without(form).join(',') }),
    },
    async run(form) {
      const raised = await send('post', '/cluster/upgrade', {}, { body: { without: without(form) } });
      return { message: `Upgraded the cluster to version ${raised.to}.` };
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
      text: `The gateway resumes observing formations and delivering to sinks. Not covered by the backup: ${unknown.join('; ')}.`,
      preview: async () => {
        await readOnce('/cluster/release/check', {});
        const sinks = await readOnce('/cluster/release', {});
        return sinks.map((sink) => `${sink.org_id}/${sinkName(sink)}: ${sink.effect}`).join('\n');
      },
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
    label: 'Edit…',
    permission: 'settings:update',
    dialog: {
      title: 'Edit cluster settings',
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
          label: 'Keep idempotency keys for',
          half: true,
          required: true,
        },
        {
          name: 'upgrade',
          label: 'Finish upgrades',
          choices: [
            ['auto', 'automatically'],
            ['manual', 'manually'],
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
      : (['Rewrap', '/cluster/keys/rewrap'] as const);
  return {
    label: `${label}…`,
    permission: 'keys:rotate',
    dialog: {
      title: `${label} the encryption key`,
      submit: label,
      text: `Every encrypted secret is rewrapped with ${key} while the cluster keeps serving requests. Keep the old key until this has finished.`,
      fields: [
        {
          name: 'rows_per_second',
          label: 'Max secrets per second',
          hint: '1 to 10 000, or empty for the default.',
        },
      ],
      command: (form) => commandLine(`keys ${verb}`, [], { rate: form.text('rows_per_second') }),
    },
    async run(form) {
      await send('post', route, {}, { body: { rows_per_second: form.integer('rows_per_second') } });
      return { message: 'Rewrap started.' };
    },
  };
}
