// Resolves the advertised endpoint of a broker for a listener.
import type { BrokerImage } from './image.ts';

export interface Endpoint {
  readonly host: string;
  readonly port: number;
}

/**
 * Returns undefined if the broker does not have this listener. Clients of that listener then do not see the
 * broker.
 */
export function findEndpoint(broker: BrokerImage, listener: string): Endpoint | undefined {
  return broker.endpoints === undefined ? broker : broker.endpoints[listener];
}

export interface BrokerNode extends Endpoint {
  readonly id: number;
  readonly rack: string | null;
}

/** Returns undefined if the broker does not exist or does not have this listener. */
export function findBrokerNode(
  brokers: ReadonlyMap<number, BrokerImage>,
  id: number,
  listener: string,
): BrokerNode | undefined {
  const broker = brokers.get(id);
  const endpoint = broker && findEndpoint(broker, listener);
  return broker === undefined || endpoint === undefined
    ? undefined
    : { id, rack: broker.rack, host: endpoint.host, port: endpoint.port };
}

/** Returns all brokers that have this listener. */
export function listBrokerNodes(brokers: ReadonlyMap<number, BrokerImage>, listener: string): BrokerNode[] {
  return [...brokers.keys()]
    .map((id) => findBrokerNode(brokers, id, listener))
    .filter((broker) => broker !== undefined);
}
