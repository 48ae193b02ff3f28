import { BINARY, type Cluster, end } from './cluster';

/** Bootstraps a cluster with the formation acme/field, from which webhooks on this machine can be reached. */
export async function foundFleet(cluster: Cluster, settings = {}, size = 1) {
  cluster.settings = { PEAT_WEBHOOK_ALLOW_PRIVATE: 'true', ...settings };
  await cluster.found(size);
  await cluster.api('POST', '/orgs', { org_id: 'acme', display_name: 'Acme Rescue' });
  await cluster.api('POST', '/orgs/acme/formations', { app_id: 'field' });
}

/** Enrolls a device in acme/field that writes what the test gives it. */
export async function enrollDevice(cluster: Cluster, name: string) {
  await cluster.shell(
    `umask 077; peat-gateway token create field --org acme --label ${name} --join > ${name}.join`,
  );
  const options = ['--name', name, '--join-file', `${cluster.directory}/${name}.join`, '--stdin'];
  const node = cluster.run(name, [
    BINARY,
    'mesh-node',
    ...options,
    '--state',
    `${cluster.directory}/${name}`,
  ]);
  return {
    write: (key: string, json: object) => node.stdin!.write(`${JSON.stringify({ key, json })}\n`),
    /** Closes the device's link, so that the gateway doesn't have to wait for a timeout. */
    stop: () => end(node, 'SIGTERM'),
  };
}
