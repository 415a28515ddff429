// Serializes the records whose serde was not ready when they were sent. They wait in `ProducerTopic.waiting`.
//
// Invariants:
// - A record leaves the list only after all earlier records of its topic have left it.
// - A record waits for a serde for at most `maxBlock`.

import { loadSerde, type SerdeLoadContext, serdeLoadError } from '../cluster/load-serde.ts';
import type { KafkaError } from '../errors/kafka-error.ts';
import { type ProducerTopic, rejectRecord, type WaitingRecord } from './record-accumulator.ts';
import { DeferredPart, serializeDeferred } from './record-serialization.ts';

const PARTS = ['key', 'value'] as const;

/** Removes the records before the first one whose serde is still not ready, and returns the valid ones. */
export function releaseSerialized({ waiting }: ProducerTopic): WaitingRecord[] {
  const blocked = waiting.findIndex((entry) => !entry.finished && !trySerialize(entry));
  return waiting.splice(0, blocked < 0 ? waiting.length : blocked).filter(({ finished }) => !finished);
}

/** Returns false if a serde is still not ready. Rejects the record if a serde rejects it. */
function trySerialize(entry: WaitingRecord): boolean {
  const { record, topic } = entry;
  const { deferred } = record;
  if (deferred === undefined) return true;
  try {
    for (const part of PARTS) {
      if (deferred[part] === undefined) continue;
      const result = serializeDeferred(topic.name, part, deferred[part]);
      if (result instanceof DeferredPart) {
        deferred[part] = result;
        return false;
      }
      record[`${part}Bytes`] = result;
      delete deferred[part];
    }
    record.deferred = undefined;
  } catch (error) {
    rejectRecord(entry, error as KafkaError);
  }
  return true;
}

/**
 * Waits until the serde of `blocked` is ready. If loading fails or the record's deadline passes, rejects all
 * records of the topic that wait for the same resource.
 *
 * @param stopped aborted when the producer stops
 */
export async function awaitSerde(
  context: SerdeLoadContext,
  blocked: WaitingRecord,
  stopped: AbortSignal,
): Promise<void> {
  const { clock } = context;
  const { key, value } = blocked.record.deferred!;
  const { serde, notReady } = (key ?? value)!;
  const topic = blocked.topic.name;
  const ended = new AbortController();
  const outcome = Promise.withResolvers<KafkaError | undefined>();
  let lastError: KafkaError | undefined;
  const timer = clock.setTimer(Math.max(0, blocked.deadline - clock.monotonic()), () =>
    outcome.resolve(lastError ?? serdeLoadError(notReady, 'maxBlock has passed', { topic, retriable: true })),
  );
  const onStopped = (): void => outcome.resolve(undefined);
  stopped.addEventListener('abort', onStopped);
  if (stopped.aborted) onStopped();
  const options = { topic, signal: ended.signal, onRetry: (error: KafkaError) => (lastError = error) };
  void loadSerde(context, notReady, options).then(outcome.resolve);
  const failure = await outcome.promise;
  timer.cancel();
  ended.abort();
  stopped.removeEventListener('abort', onStopped);
  if (failure === undefined) return;
  const needsResource = (part: DeferredPart): boolean =>
    part.serde === serde && part.notReady.resource === notReady.resource;
  for (const entry of blocked.topic.waiting)
    if (Object.values(entry.record.deferred ?? {}).some(needsResource)) rejectRecord(entry, failure);
}
