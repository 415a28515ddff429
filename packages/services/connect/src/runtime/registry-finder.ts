// Finds out whether the topics of a connector's cluster can have schemas, and in which registry.
//
// Invariants:
// - Apache Kafka gets no request.
// - The registry gets no request until its topic exists, because the first request loads it into the broker.

import type { Kafka } from '@moldau/client';
import { type RegistryClient, RegistryError } from '@moldau/schemas/client/registry-client';
import type { DefaultRegistry } from '../config/parse-config.ts';
import { RegistryUnavailableError } from '../converters/converter.ts';
import { asSentence } from '../toolkit/retry.ts';
import { describeRegistry } from './cluster-recovery.ts';
import { ClusterRegistry } from './cluster-registry.ts';

export type RegistrySearch =
  | { readonly state: 'found'; readonly client: RegistryClient }
  /** The cluster serves no registry. */
  | { readonly state: 'absent' }
  /** No schema has been registered yet. */
  | { readonly state: 'unused' };

/**
 * @param given the registry of the built-in worker's broker
 * @throws KafkaError or RegistryUnavailableError
 */
export async function findRegistry(
  kafka: Kafka,
  given: DefaultRegistry | undefined,
  signal: AbortSignal,
): Promise<RegistrySearch> {
  const { urls, isUsed } = await describeRegistry(kafka, signal);
  if (given === undefined && urls.length === 0) return { state: 'absent' };
  if (!isUsed) return { state: 'unused' };
  const registry = await ClusterRegistry.find(kafka, signal, given);
  try {
    return { state: 'found', client: await registry.connect() };
  } catch (cause) {
    if (!(cause instanceof RegistryError)) throw cause;
    throw new RegistryUnavailableError(
      `${asSentence(cause.message)} If this worker has no access to the cluster's registry there, set ` +
        '"value.converter.schema.registry.url", or "value.converter" if the topic has no schema.',
      { cause },
    );
  }
}
