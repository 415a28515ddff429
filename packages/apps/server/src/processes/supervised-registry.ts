// Gives the schema registry in the supervisor of `--processes` its access to the brokers. The module is
// loaded with the registry.
//
// Invariant: a change of the ACLs takes effect within ACL_MAX_AGE_MS of reaching the broker processes.
import type { BrokerConfig } from '@moldau/broker/config';
import { supervisorClientOptions } from '@moldau/broker/internal-client';
import { cacheAcls } from '@moldau/registry/server';
import type { Dialer } from '@moldau/runtime';
import { NodeNetwork, NodeRandom } from '@moldau/runtime/node';
import { NodeDisk } from '@moldau/runtime/node/files';
import type { AclSnapshot, BrokerOperations, HostDeps } from '../brokers/broker-host.ts';
import type { RegistryAccess } from '../wiring/lazy-registry.ts';

const ACL_MAX_AGE_MS = 1000;

export async function openSupervisedAccess(
  host: BrokerOperations & { readonly config: BrokerConfig },
  deps: HostDeps,
): Promise<RegistryAccess> {
  const { clock, logger } = deps;
  let snapshot: AclSnapshot | undefined;
  const loadAcls = async () => (snapshot = (await host.describeAcls(snapshot?.version)) ?? snapshot)!.acls;
  const forward: BrokerOperations['writeAudit'] = (entry) =>
    host.writeAudit(entry).catch((err: unknown) => {
      logger.error({ event: 'registry.audit_failed', entry, err }, 'no broker process took an audit entry');
    });
  const { dialer, close } = await openPeerDialer(() => host.config, deps);
  return {
    config: host.config,
    close,
    connection: supervisorClientOptions(() => host.describeMemberAccess(), dialer, new NodeRandom()),
    acls: cacheAcls(loadAcls, clock, ACL_MAX_AGE_MS),
    audit: {
      record: (...args) => void forward({ method: 'record', args }),
      denied: (...args) => void forward({ method: 'denied', args }),
    },
  };
}

/** With TLS, the dialer presents the brokers' certificate, in case their listener requires one. */
async function openPeerDialer(
  config: () => BrokerConfig,
  deps: HostDeps,
): Promise<{ dialer: Dialer; close: () => void }> {
  const network = new NodeNetwork();
  const { name, tls } = config().peerListener;
  if (tls === undefined) return { dialer: network, close: () => {} };
  const { ListenerCertificates } = await import('@moldau/broker/http-security');
  const currentTls = () => config().listeners.find((listener) => listener.name === name)?.tls ?? tls;
  const certificates = await ListenerCertificates.open(name, currentTls, { ...deps, disk: new NodeDisk() });
  return { dialer: network.tlsDialer(() => certificates.context), close: () => certificates.close() };
}
