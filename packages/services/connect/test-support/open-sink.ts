// Opens a sink from a raw config as the runtime does, and builds records for it. Lets tests exercise a sink
// without a broker.

import { cdcConnectors } from '@moldau/cdc';
import type { TopicPartition } from '@moldau/client';
import { createLogger, formatLogEvent } from '@moldau/client/logger';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import type { DryRun } from '../src/api/connector.ts';
import type { SharedTransaction } from '../src/api/round-api.ts';
import type {
  BufferingSinkWriter,
  Ownership,
  PartitionWriter,
  RejectRecord,
  SinkRecord,
} from '../src/api/writer-api.ts';
import { trustedAccess } from '../src/plan/connector-access.ts';
import { planConnectors } from '../src/plan/connector-plan.ts';
import { toBufferingWriter } from '../src/sink/direct-writer.ts';
import type { RawConfig } from '../src/config/parse-config.ts';

export interface TestSink extends BufferingSinkWriter {
  /** The messages that the sink has logged. */
  readonly logged: readonly string[];
  /** The records that it has produced, with their values as text. */
  readonly produced: readonly { topic: string; value: string; headers: unknown }[];
  /** Resets the destination's offsets, as the REST API does. */
  readonly resetOffsets: (partitions?: readonly TopicPartition[], ownership?: Ownership) => Promise<void>;
}

/**
 * Opens a sink.
 *
 * @throws ConfigError, or the error that the connector throws
 */
export async function openSink(
  config: RawConfig,
  dryRun?: DryRun,
  access = trustedAccess({}),
  partitionCount = 1,
): Promise<TestSink> {
  const connectors = { sink: { topics: 'clicks', ...config } };
  const [planned] = await planConnectors(connectors, { directory: '.', access, plugins: cdcConnectors });
  if (planned?.kind !== 'sink') throw new TypeError('The connector is not a sink.');
  const logged: string[] = [];
  const { definition, config: parsed } = planned;
  const produced: TestSink['produced'][number][] = [];
  const context = {
    name: 'sink',
    config: parsed,
    dryRun,
    allowedPaths: planned.allowedPaths,
    clock: new NodeClock(),
    random: new NodeRandom(),
    logger: createLogger((_, fields, message) => logged.push(formatLogEvent(fields, message))),
    countPartitions: () => Promise.resolve(partitionCount),
    readTopicConfig: () => Promise.resolve(undefined),
    produce: async (topic: string, { value, headers }: { value: Uint8Array; headers: unknown }) =>
      void produced.push({ topic, value: Buffer.from(value).toString(), headers }),
  };
  const sink = toBufferingWriter(await definition.open(context));
  return {
    logged,
    produced,
    transaction: sink.transaction,
    resetOffsets: async (partitions, ownership = { claim: () => undefined, verify: async () => {} }) =>
      definition.resetOffsets?.(context, partitions, () => ownership),
    openPartition: async (...args) => commitEachCall(await sink.openPartition(...args), sink.transaction),
    listSetAside: () => sink.listSetAside?.() ?? [],
    findWarning: () => sink.findWarning?.(),
    close: async () => sink.close?.(),
  };
}

/** Makes each write of a replica a round of its own, as the runtime does for records of an unknown source. */
function commitEachCall(
  writer: PartitionWriter,
  transaction: SharedTransaction | undefined,
): PartitionWriter {
  if (transaction === undefined) return writer;
  const flush = writer.flush.bind(writer);
  const undoInserts = writer.undoInserts!.bind(writer);
  const commit = async <T>(writing: Promise<T>): Promise<T> => {
    const [result] = await Promise.allSettled([writing]);
    await transaction.commit(false).catch(async (error: unknown) => {
      await transaction.rollback();
      throw error;
    });
    if (result.status === 'rejected') throw result.reason;
    return result.value;
  };
  return Object.assign(writer, {
    flush: (...args) => commit(flush(...args)).then(() => flush(false)),
    undoInserts: (lost) => commit(undoInserts(lost)),
  } satisfies Partial<PartitionWriter>);
}

/** Returns a record of partition 0 of the topic `clicks`. */
export function sinkRecord(offset: number, key: unknown, value: unknown): SinkRecord {
  const headers = new Map() as never;
  return {
    topic: 'clicks',
    partition: 0,
    offset,
    id: BigInt(offset),
    version: BigInt(offset),
    timestamp: Date.UTC(2026, 11, 20, 23, 59),
    key,
    value,
    headers,
  };
}

/** Writes and flushes records. Resolves to the rejections, each as `offset: message`. */
export async function writeAndFlush(
  writer: PartitionWriter,
  records: readonly SinkRecord[],
): Promise<readonly string[]> {
  const rejected: string[] = [];
  const reject: RejectRecord = ({ offset }, reason) =>
    void rejected.push(`${offset}: ${(reason as Error).message}`);
  await writer.put(records, records.at(-1)!.offset + 1, reject, () => Promise.resolve());
  await writer.flush(true);
  return rejected;
}
