// Connection status and health checks, for `kafka.status`, `kafka.health()` and `moldau doctor`.
//
// The health check sends one small Metadata request to any broker.

import { metadataRequest, metadataResponse, newMetadataRequest } from '@moldau/protocol/messages/metadata';
import { KafkaError } from '../errors/kafka-error.ts';
import type { BrokerPool, KnownBroker, LinkState } from './broker-pool.ts';
import type { Cluster } from './cluster.ts';

export interface BrokerStatus {
  /** The broker id, or -1 for a bootstrap address. */
  readonly id: number;
  readonly host: string;
  readonly port: number;
  /** State of the broker's main connection. */
  readonly state: LinkState;
  /** Number of open connections, including those for fetches and group requests. */
  readonly connections: number;
  /** Number of requests that are queued or in flight on the broker's open connections. */
  readonly inFlight: number;
  /**
   * The error of a failed connection attempt to this broker. Undefined if the latest attempt of each of its
   * connections succeeded, or if no attempt has completed.
   */
  readonly lastError: KafkaError | undefined;
}

export interface ClusterStatus {
  /**
   * `idle` means that no connection is open or being opened, for example before the first request.
   * `unreachable` means that no connection is open and the last attempt to connect to at least one broker
   * failed.
   */
  readonly state: 'idle' | 'connecting' | 'connected' | 'unreachable' | 'closed';
  readonly clusterId: string | null;
  readonly controller: number;
  /** Time since the last Metadata response in ms, or undefined if there has been none. */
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

const metadataApi = { request: metadataRequest, response: metadataResponse };
/** The first Metadata version that can disable topic auto-creation. */
const METADATA_MIN_VERSION = 4;

export interface ClusterHealth {
  /** Whether a broker responded in time. */
  readonly healthy: boolean;
  /** Round-trip time in ms, or undefined if there was no response. */
  readonly latency: number | undefined;
  /** Number of brokers in the cluster's metadata. */
  readonly brokers: number;
  /** The reason for a failed check. Its `hint` suggests a fix. */
  readonly error: KafkaError | undefined;
}

/**
 * Runs a health check. A failure is returned in the result.
 *
 * @throws KafkaError ABORTED if the signal is aborted
 */
export async function checkHealth(
  cluster: Pick<Cluster, 'request' | 'clock'>,
  options: { readonly signal?: AbortSignal | undefined; readonly timeout?: number },
): Promise<ClusterHealth> {
  const start = cluster.clock.monotonic();
  const message = newMetadataRequest({ topics: [], allowAutoTopicCreation: false });
  try {
    const response = await cluster.request('any', metadataApi, message, {
      ...options,
      minVersion: METADATA_MIN_VERSION,
    });
    const latency = cluster.clock.monotonic() - start;
    return { healthy: true, latency, brokers: response.message.brokers.length, error: undefined };
  } catch (error) {
    if (!(error instanceof KafkaError) || error.code === 'ABORTED') throw error;
    return { healthy: false, latency: undefined, brokers: 0, error };
  }
}
