// Finds hanging transactions (KIP-664). They are open in a partition for longer than the maximum transaction
// timeout, and no coordinator tracks them for that partition. They block all read_committed consumers.

import type { TopicPartition } from '../../record.ts';
import { partitionKey } from '../core/arguments.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { describeProducers, type ActiveProducer } from './describe-producers.ts';
import { describeTransactions } from './describe-transactions.ts';
import { listTransactions } from './list-transactions.ts';

export interface HangingTransaction extends TopicPartition {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly coordinatorEpoch: number;
  readonly startOffset: number;
  /** The timestamp of the last record of the producer in this partition, in ms since the Unix epoch. */
  readonly lastTimestamp: number;
}

export interface FindHangingOptions extends CallOptions {
  /** The topics to check. Defaults to all. */
  readonly topics?: readonly string[];
  /**
   * Checks only transactions without a record for this many milliseconds. Defaults to 20 minutes: the maximum
   * transaction timeout of 15 minutes plus a margin.
   */
  readonly olderThan?: number;
}

const DEFAULT_HANGING_AGE_MS = 20 * 60_000;

export async function findHanging(
  context: AdminContext,
  options: FindHangingOptions = {},
): Promise<readonly HangingTransaction[]> {
  const { topics, olderThan = DEFAULT_HANGING_AGE_MS, ...call } = options;
  const known =
    topics === undefined
      ? await context.cluster.allTopics(call)
      : [...(await context.cluster.topics(topics, call)).values()];
  const partitions = known.flatMap(({ name, partitions: topicPartitions }) =>
    topicPartitions.map(({ partition }) => ({ topic: name, partition })),
  );
  const cutoff = context.cluster.clock.now() - olderThan;
  const open: HangingTransaction[] = [];
  for (const { item, value } of await describeProducers(context)(partitions, call)) {
    for (const producer of value ?? []) {
      if (producer.transactionStart !== undefined && producer.lastTimestamp < cutoff) {
        open.push(toHangingTransaction(item, producer, producer.transactionStart));
      }
    }
  }
  if (open.length === 0) return [];
  const listed = await listTransactions(context, {
    ...call,
    producerIds: [...new Set(open.map(({ producerId }) => producerId))],
  });
  const described = await describeTransactions(context)(
    listed.map(({ transactionalId }) => transactionalId),
    call,
  );
  const expected = new Set(
    described.values.flatMap(({ producerId, partitions: topicPartitions }) =>
      topicPartitions.map(({ topic, partition }) => `${producerId} ${partitionKey(topic, partition)}`),
    ),
  );
  return open.filter(
    ({ producerId, topic, partition }) => !expected.has(`${producerId} ${partitionKey(topic, partition)}`),
  );
}

function toHangingTransaction(partition: TopicPartition, producer: ActiveProducer, startOffset: number): HangingTransaction {
  const { producerId, producerEpoch, coordinatorEpoch, lastTimestamp } = producer;
  return { ...partition, producerId, producerEpoch, coordinatorEpoch, startOffset, lastTimestamp };
}
