// Completes a key or value of an outbox record whose serde needs its schema registry. The brokers serve the
// registry, but the outbox must accept records while they are down. The record then carries its schema.
//
// Invariant: after a failed request, a record that can carry its schema does not wait for the registry.

import { DeferredPart, serializationError, serializeDeferred } from '../producer/record-serialization.ts';
import type { BytesWithoutId, Serde } from '../serde/serde.ts';
import type { OutboxPart } from './outbox-message.ts';

/** The serdes whose registry was unavailable at their last request. */
const unavailable = new WeakSet<Serde<unknown>>();

/** @throws KafkaError SERIALIZATION_FAILED, or a schema registry's error */
export async function resolvePart(
  topic: string,
  part: 'key' | 'value',
  first: Uint8Array | null | DeferredPart,
): Promise<OutboxPart> {
  let current = first;
  while (current instanceof DeferredPart) {
    const loading = load(current);
    // The request continues in the background if the record does not wait for it.
    const settled = loading.catch(() => {});
    if (!unavailable.has(current.serde)) await settled;
    const withoutId = unavailable.has(current.serde)
      ? await serializeWithoutId(topic, part, current)
      : undefined;
    if (withoutId !== undefined) return withoutId;
    await loading;
    current = serializeDeferred(topic, part, current);
  }
  return current;
}

async function load({ serde, notReady }: DeferredPart): Promise<void> {
  try {
    await notReady.load();
    unavailable.delete(serde);
  } catch (error) {
    if ((error as { retriable?: unknown } | undefined)?.retriable === true) unavailable.add(serde);
    else unavailable.delete(serde);
    throw error;
  }
}

async function serializeWithoutId(
  topic: string,
  part: 'key' | 'value',
  { serde, value }: DeferredPart,
): Promise<BytesWithoutId | undefined> {
  try {
    return await serde.serializeWithoutId?.(value, topic, part);
  } catch (cause) {
    throw serializationError(topic, part, serde.name, cause);
  }
}
