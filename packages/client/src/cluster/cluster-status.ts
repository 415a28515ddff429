// Connection status and health checks, for `kafka.status`, `kafka.health()` and `moldau doctor`.

import type { KafkaError } from '../errors/kafka-error.ts';
import type { LinkState } from '../connection/broker-link.ts';
import type { BrokerPool, KnownBroker } from './brokers.ts';

export interface BrokerStatus {
  /** The broker id, or -1 for a bootstrap address. */
  readonly id: number;
  readonly host: string;
  readonly port: number;
  /** State of the broker's main connection. */
  readonly state: LinkState;
  /** Number of open connections, including those for fetches and group requests. */
  readonly connections: number;
  /** Number of requests awaiting a response. */
  readonly inFlight: number;
  /** The error of the last connection attempt, or undefined if it succeeded. */
  readonly lastError: KafkaError | undefined;
}

export interface ClusterStatus {
  /**
   * `idle` means that no request has been made yet. `unreachable` means that no connection is open and the
   * last attempt failed.
   */
  readonly state: 'idle' | 'connecting' | 'connected' | 'unreachable' | 'closed';
  readonly clusterId: string | null;
  readonly controller: number;
  /** Time since the last Metadata response in ms, or undefined before the first. */
  readonly metadataAge: number | undefined;
  /** Number of requests that have not completed. */
  readonly pending: number;
  /** The brokers from the metadata, or the bootstrap addresses before the first Metadata response. */
  readonly brokers: readonly BrokerStatus[];
}

export function brokerStatuses(brokers: BrokerPool): readonly BrokerStatus[] {
  const known = [...brokers.known.values()];
  return (known.length > 0 ? known : brokers.bootstrap).map(toBrokerStatus);
}

export function overallState(brokers: readonly BrokerStatus[]): ClusterStatus['state'] {
  if (brokers.some(({ connections }) => connections > 0)) return 'connected';
  if (brokers.some(({ lastError }) => lastError !== undefined)) return 'unreachable';
  return brokers.some(({ state }) => state === 'connecting') ? 'connecting' : 'idle';
}

function toBrokerStatus({ info, main, links }: KnownBroker): BrokerStatus {
  const open = links.flatMap(({ connection }) => connection ?? []);
  return {
    id: info.id,
    host: info.host,
    port: info.port,
    state: main.state,
    connections: open.length,
    inFlight: open.reduce((sum, { load }) => sum + load, 0),
    lastError: links.find(({ lastError }) => lastError !== undefined)?.lastError,
  };
}
