// Finds the records that wait in a repartition topic or a `mapAsync()` store that a new topology lacks. The
// input offsets have passed them, so they would be lost.

import { partitionKey } from '@moldau/primitives';
import { StreamsError } from '../streams-error.ts';
import type { Description } from '../topology/description.ts';
import { type Environment, listEnds } from './environment.ts';
import { type MetadataTopic, parseOffsetMetadata } from './metadata-topic.ts';

export interface TopologyChange {
  readonly previous: Description;
  readonly next: Description;
  /** The number of partitions of each repartition topic that `next` no longer uses. */
  readonly unused: ReadonlyMap<string, number>;
}

/**
 * Warns about the records that an earlier deployment has left behind.
 *
 * @throws StreamsError INCOMPATIBLE_CHANGE if this deployment would leave records behind
 */
export async function checkAbandonedRecords(
  env: Environment,
  metadata: MetadataTopic,
  { previous, next, unused }: TopologyChange,
  signal: AbortSignal,
): Promise<void> {
  const {
    kafka,
    topology: { id },
  } = env;
  const removed = previous.queues.filter((name) => !next.queues.includes(name));
  if (removed.length === 0 && unused.size === 0) return;
  const committed = await kafka.admin.groups.committed(id, { signal });
  const reject = (problem: string): StreamsError =>
    new StreamsError('INCOMPATIBLE_CHANGE', `${problem} To process them, run the previous topology.`);

  const store = removed.find((name) => !previous.repartitionTopics.includes(name));
  if (
    store !== undefined &&
    committed.some((each) => parseOffsetMetadata(each.metadata)?.settled !== undefined)
  )
    throw reject(`the topology lacks the mapAsync() ${store}, and records still wait for a call.`);

  const offsets = new Map(committed.map((each) => [partitionKey(each), each.offset]));
  for (const [topic, length] of unused) {
    const places = Array.from({ length }, (_, partition) => ({ topic, partition }));
    let lag = 0;
    for (const [index, end] of (await listEnds(kafka, places, signal)).entries()) {
      const place = places[index]!;
      lag +=
        end - (offsets.get(partitionKey(place)) ?? (await metadata.readOffset(place, signal))?.offset ?? 0);
    }
    if (lag <= 0) continue;
    const message =
      `the topology does not read ${topic}, which has ${lag} unprocessed offsets. To discard them, stop every ` +
      `instance and run "moldau groups seek ${id} --topic ${topic} --to latest".`;
    if (removed.includes(topic)) throw reject(message);
    env.log({ level: 'warn', event: 'streams.records_abandoned', message });
  }
}
