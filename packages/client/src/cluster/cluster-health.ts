// Health check: sends one small Metadata request to any broker.

import {
  metadataRequest,
  metadataResponse,
  newMetadataRequest,
} from '@moldau/protocol/generated/metadata.ts';

import { KafkaError } from '../errors/kafka-error.ts';
import type { Cluster } from './cluster.ts';

const API = { request: metadataRequest, response: metadataResponse };
/** The first Metadata version that can request no topics and disable auto-creation. */
const MIN_VERSION = 4;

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
    const response = await cluster.request('any', API, message, { ...options, minVersion: MIN_VERSION });
    const latency = cluster.clock.monotonic() - start;
    return { healthy: true, latency, brokers: response.message.brokers.length, error: undefined };
  } catch (error) {
    if (!(error instanceof KafkaError) || error.code === 'ABORTED') throw error;
    return { healthy: false, latency: undefined, brokers: 0, error };
  }
}
