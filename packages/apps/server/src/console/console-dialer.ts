// Connects the built-in console to the brokers. It reaches the brokers of its own `moldau serve` at their
// bound addresses, because an advertised address may work only outside a container.
//
// Invariant: a TLS peer is verified, unless the console's parent process owns the peer's socket. The console
// sends its users' credentials to the peer.
import { X509Certificate } from 'node:crypto';
import type { BrokerAccess } from '@moldau/broker/console-access';
import { type Dialer, formatAddress } from '@moldau/runtime';
import { NodeNetwork, NodeTlsNetwork } from '@moldau/runtime/node';

export function createDialer(access: Pick<BrokerAccess, 'localBrokers' | 'isSupervised' | 'tls'>): Dialer {
  const { local, remote } = createNetworks(access);
  return {
    connect(address, ...rest) {
      const target = formatAddress(address);
      const own = access.localBrokers.find((broker) =>
        [broker.bound, broker.advertised].map(formatAddress).includes(target),
      );
      return own === undefined ? remote.connect(address, ...rest) : local.connect(own.bound, ...rest);
    },
  };
}

function createNetworks({ localBrokers, isSupervised, tls }: Parameters<typeof createDialer>[0]) {
  if (tls === undefined) {
    const network = new NodeNetwork();
    return { local: network, remote: network };
  }
  const { checkServerIdentity, getCACertificates } = process.getBuiltinModule('node:tls');
  const ca = [...tls.trusted, ...getCACertificates()];
  const remote = new NodeTlsNetwork({ ca, allowPartialTrustChain: true });
  if (isSupervised !== true) return { local: new NodeTlsNetwork({ rejectUnauthorized: false }), remote };
  // Any local user can bind the port of a broker process that has exited.
  const own = tls.own === undefined ? undefined : new X509Certificate(tls.own);
  const local = new NodeTlsNetwork({
    ca: own === undefined ? ca : [own.toString(), ...ca],
    allowPartialTrustChain: true,
    // A renewed certificate must be valid for the advertised host, which all local brokers have in common.
    checkServerIdentity: (_, presented) =>
      own?.raw.equals(presented.raw) === true
        ? undefined
        : checkServerIdentity(localBrokers[0]!.advertised.host, presented),
  });
  return { local, remote };
}
