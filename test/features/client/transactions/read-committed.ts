// Reads a topic as a read_committed consumer.

import { type Cluster, createConsumer } from '@moldau/client/test-support/internals';
import { createMembership } from '@moldau/client/service';

/**
 * Returns the values of all committed records as sorted strings. Waits for in-flight transaction markers
 * first.
 */
export async function readCommitted(cluster: Cluster, topic: string, partitions: number): Promise<string[]> {
  const assign = Array.from({ length: partitions }, (_, partition) => ({ topic, partition, offset: 0 }));
  const consumer = createConsumer(cluster, { assign, from: 'earliest' }, { createMembership });
  try {
    const ends = await waitForStableEnds(cluster, assign);
    const missing = new Set([...ends].filter(([, end]) => end > 0).map(([partition]) => partition));
    const values: string[] = [];
    while (missing.size > 0) {
      const taken = await consumer.source.poll(1000, AbortSignal.timeout(120_000));
      if (taken === undefined) break;
      for (const { value } of taken.records) values.push(Buffer.from(value as Uint8Array).toString());
      if (taken.nextOffset >= ends.get(taken.partition.partition)!) missing.delete(taken.partition.partition);
    }
    return values.sort();
  } finally {
    await consumer.close();
  }
}

/**
 * Returns the end offsets once no transaction is open. EndTxn responds before the markers are written, and
 * `take` does not report a fetch that contains only markers. Reading up to an earlier end offset could
 * therefore hang.
 */
async function waitForStableEnds(
  cluster: Cluster,
  assign: readonly { readonly topic: string; readonly partition: number }[],
): Promise<ReadonlyMap<number, number>> {
  const committed = createConsumer(cluster, { assign }, { createMembership });
  const all = createConsumer(cluster, { assign, isolation: 'read_uncommitted' }, { createMembership });
  try {
    for (;;) {
      const ends = await all.endOffsets(assign);
      const stable = new Map((await committed.endOffsets(assign)).map((end) => [end.partition, end.offset]));
      if (ends.every(({ partition, offset }) => stable.get(partition) === offset)) return stable;
    }
  } finally {
    await Promise.all([committed.close(), all.close()]);
  }
}
