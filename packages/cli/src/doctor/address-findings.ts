// The checks of `moldau doctor` that need cluster metadata: advertised addresses, partitions, storage, clocks
// and reads.
//
// A wrong advertised address is the most common setup mistake. A client connects to a bootstrap server,
// learns the brokers' advertised addresses, and connects to those. They must therefore be valid on the
// client's machine.

import type { Finding } from './finding.ts';
import { failure, ok, warning } from './finding.ts';

export interface BrokerAddress {
  readonly id: number;
  readonly host: string;
  readonly port: number;
}

const ADVICE =
  'Set advertised.listeners of the broker to an address that its clients can reach, and restart it.';

/** @param bootstrap the hosts of the bootstrap servers */
export function advertisedFinding(broker: BrokerAddress, bootstrap: readonly string[]): Finding {
  const { id, host, port } = broker;
  const check = `address of broker ${id}`;
  const address = `${host}:${port}`;
  if (host === '0.0.0.0' || host === '::') {
    return failure(
      check,
      `it advertises ${address}, which is no address that anybody can connect to`,
      ADVICE,
    );
  }
  if (isLoopback(host) && bootstrap.every((each) => !isLoopback(each))) {
    return failure(
      check,
      `it advertises ${address}: this machine itself, though it was reached at ${bootstrap.join(', ')}`,
      `The client will look for it on the wrong machine. ${ADVICE}`,
    );
  }
  if (!isLoopback(host) && bootstrap.every(isLoopback) && isPrivateName(host)) {
    return warning(
      check,
      `it advertises ${address}, a name that may be known only inside its own network (a container's?)`,
      `If it does not resolve below: add a second listener for clients outside. ${ADVICE}`,
    );
  }
  return ok(check, `it advertises ${address}`);
}

/** Reports brokers that advertise the same address, so that requests for one reach the other. */
export function sharedAddressFindings(brokers: readonly BrokerAddress[]): readonly Finding[] {
  const byAddress = Map.groupBy(brokers, ({ host, port }) => `${host}:${port}`);
  return [...byAddress]
    .filter(([, same]) => same.length > 1)
    .map(([address, same]) =>
      failure(
        'addresses of brokers',
        `brokers ${same.map(({ id }) => id).join(', ')} all advertise ${address}`,
        'Each broker needs an advertised address of its own: a load balancer is good for bootstrap only.',
      ),
    );
}

export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || host.startsWith('127.') || host.endsWith('.localhost');
}

/** A name without dots or colons usually belongs to a container or a local network. */
function isPrivateName(host: string): boolean {
  return !host.includes('.') && !host.includes(':');
}
