// Opens a sink from a raw config as the runtime does, and builds records for it. Lets tests exercise a sink
// without a broker.

import type { TopicPartition } from '@moldau/client';
import { NodeClock } from '@moldau/runtime/node/node-clock.ts';
import { NodeRandom } from '@moldau/runtime/node/node-random.ts';
import type { GatheringTarget, PartitionWriter, Refuse, SinkRecord } from '../connector.ts';
import { trustedAccess } from '../connector-access.ts';
import { planConnectors } from '../planned-connectors.ts';
import { gathering } from '../sink/direct-writer.ts';
import type { GivenSettings } from '../settings/check-settings.ts';

export interface OpenSink extends GatheringTarget {
  /** The messages that the sink has logged. */
  readonly told: readonly string[];
  /** The records that it has produced, with their values as text. */
  readonly produced: readonly { topic: string; value: string; headers: unknown }[];
  /** Resets the destination's offsets, as the REST API does. */
  readonly forgetOffsets: (partitions?: readonly TopicPartition[]) => Promise<void>;
}

/**
 * Opens a sink.
 *
 * @throws ConfigError, or the error that the connector throws
 */
export async function openSink(settings: GivenSettings): Promise<OpenSink> {
  const given = { sink: { topics: 'clicks', ...settings } };
  const [planned] = await planConnectors(given, { folder: '.', access: trustedAccess({}) });
  if (planned?.kind !== 'sink') throw new TypeError('The connector is not a sink.');
  const told: string[] = [];
  const { definition, settings: checked } = planned;
  const produced: OpenSink['produced'][number][] = [];
  const opened = {
    name: 'sink',
    settings: checked,
    clock: new NodeClock(),
    random: new NodeRandom(),
    tell: (message: string) => void told.push(message),
    produce: async (topic: string, { value, headers }: { value: Uint8Array; headers: unknown }) =>
      void produced.push({ topic, value: Buffer.from(value).toString(), headers }),
  };
  const sink = gathering(await definition.open(opened));
  return {
    told,
    produced,
    forgetOffsets: async (partitions) => definition.forgetOffsets?.(opened, partitions),
    openPartition: (partition, signal) => sink.openPartition(partition, signal),
    close: async () => sink.close?.(),
  };
}

/** Returns a record of partition 0 of the topic `clicks`. */
export function sinkRecord(offset: number, key: unknown, value: unknown): SinkRecord {
  const headers = new Map() as never;
  return {
    topic: 'clicks',
    partition: 0,
    offset,
    timestamp: Date.UTC(2026, 11, 20, 23, 59),
    key,
    value,
    headers,
  };
}

/** Writes and flushes records. Resolves to the rejections, each as `offset: message`. */
export async function bring(
  writer: PartitionWriter,
  records: readonly SinkRecord[],
): Promise<readonly string[]> {
  const refused: string[] = [];
  const refuse: Refuse = ({ offset }, why) => void refused.push(`${offset}: ${(why as Error).message}`);
  await writer.take(records, records.at(-1)!.offset + 1, refuse, () => Promise.resolve());
  await writer.settle(true);
  return refused;
}
