// Finds out whether the topics of a connector's cluster can have schemas, and in which registry.
//
// Invariants:
// - Apache Kafka gets no request.
// - The registry gets no request until its topic exists, because the first request loads it into the broker.

import type { Kafka } from '@moldau/client';
import { type RegistryClient, RegistryError } from '@moldau/schemas/client/registry-client';
import type { DefaultRegistry } from '../config/parse-config.ts';
import { describeRegistry } from './cluster-recovery.ts';
import { ClusterRegistry } from './cluster-registry.ts';

export type RegistrySearch =
  | { readonly state: 'found'; readonly client: RegistryClient }
  /** The cluster serves no registry. */
  | { readonly state: 'absent' }
  /** No schema has been registered yet. */
  | { readonly state: 'unused' }
  /** The brokers respond, but this process has no route to their registry or no credentials for it. */
  | { readonly state: 'unreachable'; readonly reason: string };

/** How long each result stays valid, in ms. */
const VALID_MS = { found: Infinity, absent: Infinity, unused: 0, unreachable: 10_000 } as const;

/**
 * The returned function rejects with a KafkaError or a RegistryError if a later search can succeed.
 *
 * @param given the registry of the built-in worker's broker
 */
export function createRegistryFinder(
  kafka: Kafka,
  given: DefaultRegistry | undefined,
  signal: AbortSignal,
): () => Promise<RegistrySearch> {
  const { clock } = kafka.cluster;
  const search = async (): Promise<RegistrySearch> => {
    const { urls, isUsed } = await describeRegistry(kafka, signal);
    if (given === undefined && urls.length === 0) return { state: 'absent' };
    if (!isUsed) return { state: 'unused' };
    const registry = await ClusterRegistry.find(kafka, signal, given);
    try {
      return { state: 'found', client: await registry.connect() };
    } catch (error) {
      if (!(error instanceof RegistryError) || (error.retriable && error.status !== undefined)) throw error;
      return { state: 'unreachable', reason: error.message };
    }
  };
  let latest: Promise<RegistrySearch> | undefined;
  let expiresAtMs = 0;
  return () => {
    if (latest !== undefined && clock.monotonic() < expiresAtMs) return latest;
    expiresAtMs = Infinity;
    latest = search();
    latest.then(
      ({ state }) => (expiresAtMs = clock.monotonic() + VALID_MS[state]),
      () => (latest = undefined),
    );
    return latest;
  };
}
