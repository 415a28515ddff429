// Keeps a command that names the broker of this machine on that broker. A client would otherwise continue at
// the advertised address, whose name can point to another copy of the data before and after a takeover.
//
//   moldau -b localhost:9092 --> Metadata: "kafka.example:9092" --> the same node at localhost:9092
//
// Invariants:
// - Only the address of a single node is replaced. The brokers of a cluster are equivalent, and a node that
//   has moved still redirects to its target.
// - An address is replaced only if the bootstrap address has just reported it. A worker runs for months, in
//   which its node can become a cluster, and the former address that of another broker.
// - TLS verifies the certificate for the address that the user has named.
import { lookup } from 'node:dns/promises';
import { networkInterfaces } from 'node:os';
import type { ConnectOptions } from '@moldau/client';
import { type Address, type Dialer, formatAddress } from '@moldau/runtime';
import { NodeNetwork, NodeTlsNetwork } from '@moldau/runtime/node';
import { tryParseAddress } from './option-values.ts';

const LOOPBACK = /^(?:localhost|127\.\d+\.\d+\.\d+|::1)$/;

/** Returns options whose connections to a single node on this machine use the bootstrap address. */
export function stayOnLocalNode(options: ConnectOptions): ConnectOptions {
  const bootstrap = options.brokers.length === 1 ? tryParseAddress(options.brokers[0]!) : undefined;
  const network = bootstrap && createNetwork(options.tls);
  if (bootstrap === undefined || network === undefined) return options;
  const toBootstrap: Dialer = { connect: (_, ...rest) => network.connect(bootstrap, ...rest) };
  const findOwnAddress = async (signal: AbortSignal | undefined): Promise<string | undefined> => {
    if (!(await isThisMachine(bootstrap.host))) return undefined;
    const [{ openCluster }, { ADMIN_CLIENT_ID }] = await Promise.all([
      import('@moldau/client/cluster'),
      import('@moldau/protocol'),
    ]);
    // A node that has moved reports its own address only to this client id.
    const direct = { ...options, clientId: ADMIN_CLIENT_ID, runtime: { network: toBootstrap } };
    await using cluster = openCluster({ ...direct, signal });
    await cluster.refreshMetadata();
    const addresses = Array.from(cluster.image.brokers.values(), formatAddress);
    return addresses.length === 1 ? addresses[0] : undefined;
  };
  let last: { readonly ownAddress: string | undefined } | undefined;
  const connect: Dialer['connect'] = async (address, open, signal) => {
    const target = formatAddress(address);
    // Behind a tunnel, a loopback address with another port is another process.
    const isSamePort = isLoopback(address) && isLoopback(bootstrap) && address.port === bootstrap.port;
    if (isSamePort || target === formatAddress(bootstrap))
      return await network.connect(address, open, signal);
    // The other addresses must stay reachable when the bootstrap address is not.
    if (last === undefined || last.ownAddress === target) last = { ownAddress: await findOwnAddress(signal) };
    return await network.connect(last.ownAddress === target ? bootstrap : address, open, signal);
  };
  return { ...options, runtime: { network: { connect } } };
}

/** Returns true if `brokers` is one address, and that is one of this machine. */
export async function isLocalBootstrap(brokers: readonly string[]): Promise<boolean> {
  const address = brokers.length === 1 ? tryParseAddress(brokers[0]!) : undefined;
  return address !== undefined && (await isThisMachine(address.host));
}

export async function isThisMachine(host: string): Promise<boolean> {
  const own = Object.values(networkInterfaces()).flatMap((each) => each?.map(({ address }) => address) ?? []);
  // A broker can advertise a name that only its own network resolves.
  const resolved = await lookup(host, { all: true }).catch(() => []);
  return resolved.some(({ address }) => address.startsWith('127.') || own.includes(address));
}

export const isLoopback = ({ host }: Address): boolean => LOOPBACK.test(host);

/** Returns undefined for invalid certificates, which the client explains. */
function createNetwork(tls: ConnectOptions['tls'] = false): Dialer | undefined {
  if (tls === false) return new NodeNetwork();
  try {
    return new NodeTlsNetwork(tls === true ? {} : tls);
  } catch {
    return undefined;
  }
}
