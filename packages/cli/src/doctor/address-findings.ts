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
  'Set the broker\'s advertised.listeners to an address that clients can reach, and restart it.';

/** @param bootstrap the hosts of the bootstrap servers */
export function checkAdvertisedAddress(broker: BrokerAddress, bootstrap: readonly string[]): Finding {
  const { id, host, port } = broker;
  const check = `address of broker ${id}`;
  const address = `${host}:${port}`;
  if (host === '0.0.0.0' || host === '::') {
    return failure(
      check,
      `advertises the wildcard address ${address}, which clients cannot connect to`,
      ADVICE,
    );
  }
  if (isLoopback(host) && bootstrap.every((each) => !isLoopback(each))) {
    return failure(
      check,
      `advertises the loopback address ${address}, but was reached at ${bootstrap.join(', ')}`,
      `Clients will connect to their own machine instead of the broker. ${ADVICE}`,
    );
  }
  if (!isLoopback(host) && bootstrap.every(isLoopback) && isPrivateName(host)) {
    return warning(
      check,
      `advertises ${address}, which may resolve only inside its own network, such as a container network`,
      `If the DNS check below fails, add a second listener for external clients. ${ADVICE}`,
    );
  }
  return ok(check, `advertises ${address}`);
}

/** Reports brokers that advertise the same address, so that requests for one reach the other. */
export function checkDuplicateAddresses(brokers: readonly BrokerAddress[]): readonly Finding[] {
  const byAddress = Map.groupBy(brokers, ({ host, port }) => `${host}:${port}`);
  return [...byAddress]
    .filter(([, same]) => same.length > 1)
    .map(([address, same]) =>
      failure(
        'broker addresses',
        `brokers ${same.map(({ id }) => id).join(', ')} all advertise ${address}`,
        'Each broker needs its own advertised address. A load balancer works only for bootstrapping.',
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
