// Writes the records that a share group has archived to its dead-letter topic (KIP-1191, Kafka 4.4). Headers
// identify the source record and the reason.
//
//   rejected or delivery limit reached --> copy from the log (optional) --> produce --> store as archived
//
// Invariants:
// - A record is stored as archived only after its dead letter has been written. A crash in between causes a
//   duplicate, never a loss.
// - Retries are limited. If they all fail, the loss is reported and the record is archived anyway.
import { CompressionError } from '@moldau/protocol/compression/codec.ts';
import { ErrorCode, errorName } from '@moldau/protocol/generated/errors.ts';
import {
  batchCodecId,
  batchIsControl,
  batchNextOffset,
  batchSizeInBytes,
  RECORD_BATCH_OVERHEAD,
} from '@moldau/protocol/records/batch-header.ts';
import { RecordError } from '@moldau/protocol/records/record-error.ts';
import { MAX_RECORD_HEADERS } from '@moldau/protocol/records/record-headers.ts';
import { RecordCursor } from '@moldau/protocol/records/record-reader.ts';
import { BatchBuilder, type RecordHeader } from '@moldau/protocol/records/record-writer.ts';
import type { Clock } from '@moldau/runtime';
import type { SharePartitionId } from '../coordinator/share/share-records.ts';
import type { Decompression } from '../fairness/decompression.ts';
import { LogError } from '../log/partition-log.ts';
import type { Partition } from '../partition/partition.ts';
import type { GivenUp } from './delivery.ts';

export interface DeadLetterTopic {
  readonly name: string;
  readonly partitions: number;
  /** Whether dead letters include the original key, value and headers. */
  readonly copies: boolean;
}

export interface DeadLettersOptions {
  readonly clock: Clock;
  readonly decompression: Decompression;
  /**
   * Returns the group's dead-letter topic, undefined if it has none, or a string that explains why the topic
   * is unusable.
   */
  topicOf(groupId: string, sourceTopic: string): Promise<DeadLetterTopic | string | undefined>;
  produce(topic: string, partition: number, records: Uint8Array): Promise<ErrorCode>;
  readonly onLost: (id: SharePartitionId, givenUp: readonly GivenUp[], reason: string) => void;
}

/** Approximate size of a produced batch and of one log read. */
const BATCH_BYTES = 512 * 1024;
const ATTEMPTS = 5;
const FIRST_PAUSE_MS = 100;

/** These texts match Kafka's. */
const REASONS = {
  rejected: 'Offset rejected by client.',
  exhausted: 'Offset delivery count exceeded the threshold.',
} as const;

export class DeadLetters {
  readonly #options: DeadLettersOptions;

  constructor(options: DeadLettersOptions) {
    this.#options = options;
  }

  /** Resolves when the dead letters are written or their loss has been reported. */
  async write(id: SharePartitionId, source: Partition, givenUp: readonly GivenUp[]): Promise<void> {
    const topic = await this.#options.topicOf(id.groupId, source.id.topic);
    if (topic === undefined) return;
    const problem = typeof topic === 'string' ? topic : await this.#writeTo(topic, id, source, givenUp);
    if (problem !== undefined) this.#options.onLost(id, givenUp, problem);
  }

  async #writeTo(
    topic: DeadLetterTopic,
    { groupId, partition }: SharePartitionId,
    source: Partition,
    givenUp: readonly GivenUp[],
  ): Promise<string | undefined> {
    for (const range of givenUp) {
      const headers = contextOf(groupId, source, range);
      for (let next = range.firstOffset; next <= range.lastOffset;) {
        const letters = new Letters(this.#options.clock.now(), headers);
        next = topic.copies ? await this.#copy(letters, source, range, next) : letters.name(range, next);
        const error = await this.#produce(topic.name, partition % topic.partitions, letters);
        if (error !== ErrorCode.NONE) return `failed to produce to dead-letter topic ${topic.name}: ${errorName(error)}`;
      }
    }
    return undefined;
  }

  /**
   * Adds dead letters that contain the original records, starting at `from`. Returns the next offset to
   * process.
   */
  async #copy(letters: Letters, source: Partition, range: GivenUp, from: number): Promise<number> {
    const limits = { maxBytes: BATCH_BYTES, atLeastOneBatch: true, upToOffset: range.lastOffset + 1 };
    let next = from;
    try {
      const slice = await source.read(from, limits);
      try {
        for (const buffer of slice.buffers) {
          for (let at = 0; at < buffer.length && !letters.isFull; at += batchSizeInBytes(buffer, at))
            next = await this.#copyBatch(letters, range, next, buffer, at);
        }
        // An empty read means that the records have been deleted.
        return slice.byteLength === 0 ? range.lastOffset + 1 : next;
      } finally {
        for (const memory of slice.memory ?? []) memory.release();
      }
    } catch (error) {
      const isUnreadable =
        error instanceof LogError || error instanceof RecordError || error instanceof CompressionError;
      if (!isUnreadable) throw error;
      return letters.name(range, next);
    }
  }

  async #copyBatch(
    letters: Letters,
    range: GivenUp,
    from: number,
    buffer: Uint8Array,
    at: number,
  ): Promise<number> {
    const end = batchNextOffset(buffer, at);
    if (batchIsControl(buffer, at)) return end;
    const bytes = buffer.subarray(at + RECORD_BATCH_OVERHEAD, at + batchSizeInBytes(buffer, at));
    const compressed = { codec: batchCodecId(buffer, at), bytes };
    return this.#options.decompression.lookInto(compressed, this, (records) => {
      const cursor = new RecordCursor(buffer, at, records, 0, records.length);
      while (cursor.next()) {
        if (cursor.offset < from || cursor.offset > range.lastOffset) continue;
        if (letters.isFull) return cursor.offset;
        // The added context headers must not push the dead letter over the limit on headers.
        const headers = cursor.headerCount > MAX_RECORD_HEADERS - 16 ? [] : cursor.headers;
        letters.add(cursor.offset, { key: cursor.key, value: cursor.value, headers });
      }
      return end;
    });
  }

  async #produce(topic: string, partition: number, letters: Letters): Promise<ErrorCode> {
    const records = letters.build();
    if (records === undefined) return ErrorCode.NONE;
    let error = await this.#options.produce(topic, partition, records);
    for (let attempt = 1; attempt < ATTEMPTS && error !== ErrorCode.NONE; attempt++) {
      await new Promise<void>((resolve) =>
        this.#options.clock.setTimer(FIRST_PAUSE_MS * 2 ** (attempt - 1), resolve),
      );
      error = await this.#options.produce(topic, partition, letters.build() as Uint8Array);
    }
    return error;
  }
}

type Content = Pick<RecordCursor, 'key' | 'value' | 'headers'>;
const NO_CONTENT: Content = { key: null, value: null, headers: [] };

const header = (name: string, value: string | number): RecordHeader => ({
  key: `__dlq.errors.${name}`,
  value: Buffer.from(String(value)),
});

/** Builds the headers shared by all dead letters of the range. */
const contextOf = (groupId: string, { id }: Partition, range: GivenUp): readonly RecordHeader[] => [
  header('topic', id.topic),
  header('partition', id.partition),
  header('group', groupId),
  header('delivery.count', range.deliveryCount),
  header('message', REASONS[range.reason]),
];

/** Builds one batch of dead letters. */
class Letters {
  readonly #timestamp: number;
  readonly #context: readonly RecordHeader[];
  readonly #builder = new BatchBuilder();
  #built: Uint8Array | undefined;

  constructor(timestamp: number, context: readonly RecordHeader[]) {
    this.#timestamp = timestamp;
    this.#context = context;
  }

  get isFull(): boolean {
    return this.#builder.sizeInBytes >= BATCH_BYTES;
  }

  add(offset: number, { key, value, headers }: Content): void {
    const context = [...this.#context, header('offset', offset)];
    // If the record is itself a dead letter, replace its old context headers.
    const own = headers.filter((one) => !context.some((ours) => ours.key === one.key));
    this.#builder.append(this.#timestamp, key, value, [...own, ...context]);
  }

  /** Adds dead letters without the original content. Returns the next offset to process. */
  name({ lastOffset }: GivenUp, from: number): number {
    let offset = from;
    for (; offset <= lastOffset && !this.isFull; offset++) this.add(offset, NO_CONTENT);
    return offset;
  }

  /**
   * Returns a fresh copy on every call, because the log writes offsets into it. Undefined if the batch is
   * empty.
   */
  build(): Uint8Array | undefined {
    if (this.#builder.recordCount === 0) return undefined;
    this.#built ??= this.#builder.build();
    return this.#built.slice();
  }
}
