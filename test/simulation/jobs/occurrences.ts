// Reads what repeating jobs have added to a topic.

import type { Kafka } from '@moldau/client';
import { nextOccurrence } from '@moldau/client/queue-admin';
import { recordsOf, StateReader } from '@moldau/client/service';

interface Occurrence {
  readonly value: unknown;
  readonly dueMs: number;
  readonly addedMs: number;
}

export async function readOccurrences(kafka: Kafka, topic: string): Promise<Occurrence[]> {
  const occurrences: Occurrence[] = [];
  const { partitions } = await kafka.admin.topics.describe(topic);
  const parse = (bytes: Uint8Array | null): unknown => JSON.parse(Buffer.from(bytes!).toString());
  await new StateReader(kafka.cluster, {
    topic,
    partitions: partitions.map(({ partition }) => partition),
    signal: kafka.cluster.closed,
    apply(batch) {
      for (const { value, headers, timestamp } of recordsOf(batch)) {
        const dueMs = Number(parse(headers.find(({ key }) => key === 'moldau.occurrence')!.value));
        occurrences.push({ value: parse(value), dueMs, addedMs: timestamp });
      }
    },
  }).readToEnd('high-watermark');
  return occurrences.sort((a, b) => a.dueMs - b.dueMs);
}

/** Call this before a simulation, whose time would pass while Node.js loads the library. */
export async function loadCronLibrary(): Promise<void> {
  await nextOccurrence({ cron: '@daily' }, 0);
}
