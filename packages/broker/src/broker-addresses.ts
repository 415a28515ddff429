// Computes the bind, advertised and inter-broker addresses of a process's brokers. Each broker uses the ports
// after those of the previous one, one per listener:
//
//   broker 0    9092 9093        a broker takes the ports behind those of the one before, one for each of its
//                                listeners
//   broker 1    9094 9095
import type { Address } from '@moldau/runtime';
import { endpointOf } from './image/broker-endpoint.ts';
import type { BrokerImage, MetadataImage } from './image/image.ts';
import type { BrokerSettings } from './settings/broker-settings.ts';
import type { ListenerAddress } from './settings/listener-address.ts';
import type { ListenerSettings } from './settings/listeners.ts';

const EVERYWHERE: readonly string[] = ['', '0.0.0.0', '::'];

/** Shifts the first broker's address to that of the broker with this index. */
export function ofBroker({ host, port }: Address, number: number, listeners: number): Address {
  return { host, port: port === 0 ? 0 : port + number * listeners };
}

export function boundTo({ host, port }: ListenerAddress): Address {
  return { host: host === '' ? '0.0.0.0' : host, port };
}

/** Replaces a wildcard bind address with the loopback address. */
export function fromInside({ host, port }: Address): Address {
  if (host === '0.0.0.0') return { host: '127.0.0.1', port };
  return host === '::' || host === '' ? { host: '::1', port } : { host, port };
}

/**
 * A TLS listener advertises its configured host name instead of the resolved address, because the certificate
 * is issued for the name.
 */
function byName({ address, tls }: ListenerSettings, bound: Address): Address {
  const isName = tls !== undefined && address !== undefined && !EVERYWHERE.includes(address.host);
  return isName ? { host: address.host, port: bound.port } : bound;
}

/** Returns the inter-broker address of a broker in another process. */
export function addressOfPeer(
  { brokers }: MetadataImage,
  id: number,
  { peerListener }: BrokerSettings,
): Address | undefined {
  const broker = brokers.get(id);
  return broker && endpointOf(broker, peerListener.name);
}

/**
 * Builds the broker registrations for the metadata, with their advertised addresses.
 *
 * @param addresses the bound addresses of each broker, in the order of `listeners`
 */
export function registeredBrokers(
  { listeners, brokerRack: rack }: BrokerSettings,
  brokers: readonly { readonly id: number }[],
  addresses: readonly (readonly Address[])[],
): BrokerImage[] {
  return brokers.map(({ id }, number) => {
    const told = listeners.map((listener, i) =>
      listener.advertised === undefined
        ? byName(listener, addresses[number]![i] as Address)
        : ofBroker(listener.advertised, number, listeners.length),
    );
    const { host, port } = told[0] as Address;
    const endpoints = Object.fromEntries(listeners.map(({ name }, i) => [name, told[i] as Address]));
    return { id, host, port, rack, ...(listeners.length === 1 ? {} : { endpoints }) };
  });
}
