// Writes the records that a share group has archived to the group's dead-letter topic (KIP-1191, Kafka 4.4).
// Each dead letter has Kafka's `__dlq.errors.*` headers, which identify the source record and the reason.
//   rejected or delivery limit reached --> copy from the log (optional) --> produce --> store as archived
//
// Invariants:
// - The dead letter is written before the record is stored as archived. A crash in between causes a
//   duplicate, never a loss.
// - A failure is reported through `onFailure`, and the caller retries the remaining records.
// - A dead letter omits the record's content only if that is corrupt, or too large for the dead-letter topic.
import { backoff, sleep } from '@moldau/primitives';
import { CompressionError } from '@moldau/protocol/compression';
import { ErrorCode, errorName } from '@moldau/protocol';
import {
  BatchBuilder,
  batchCodecId,
  batchIsControl,
  batchNextOffset,
  batchSizeInBytes,
  RECORD_BATCH_OVERHEAD,
  RecordCursor,
  RecordError,
} from '@moldau/protocol/records';
import {
  DeadLetterDraft,
  type FailedRecord,
  type FailureDescription,
} from '@moldau/protocol/records/dead-letter';
import type { Clock, Random } from '@moldau/runtime';
import { errorOutcome, type Outcome, SUCCESS } from '../config/outcome.ts';
import type { SharePartitionId } from '../coordinator/share/share-records.ts';
import type { Decompressor } from '../resources/decompressor.ts';
import { LogError } from '../storage/partition-log.ts';
import type { Partition } from '../partition/partition.ts';
import type { ArchivedRange } from './delivery.ts';
import { DeadJobCommands, idsTopicOf } from './jobs/dead-job-commands.ts';

export interface DeadLetterTopic {
  readonly name: string;
  readonly partitions: number;
  /** Whether dead letters include the original key, value and headers. */
  readonly copiesRecords: boolean;
  /** The size of the largest batch that the topic's leader accepts. */
  readonly maxBatchBytes: number;
}

export interface DeadLetterWriterOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly decompression: Decompressor;
  /**
   * Returns the group's dead-letter topic. Returns undefined if the group has none, or a string with the
   * reason if the topic is unusable.
   */
  findTopic(groupId: string, sourceTopic: string): Promise<DeadLetterTopic | string | undefined>;
  /** Returns whether the group is that of a queue, and has this topic for its job ids. */
  hasJobIds(groupId: string, topic: string): boolean;
  produce(topic: string, partition: number, records: Uint8Array): Promise<Outcome>;
  readonly onFailure: (id: SharePartitionId, archived: readonly ArchivedRange[], reason: string) => void;
}

/** The approximate size of one read from the source partition, and at most of one batch of dead letters. */
const BATCH_BYTES = 512 * 1024;
/** The attempts per batch within one `write`. They cover a new topic or a leader change. */
const MAX_ATTEMPTS = 3;
const BACKOFF = { initial: 100 };

/** The values of the `__dlq.errors.message` header, which match Kafka's. */
const REASONS = {
  rejected: 'Offset rejected by client.',
  exhausted: 'Offset delivery count exceeded the threshold.',
} as const;

export interface DeadLetterResult {
  /** The records that need no further attempt. */
  readonly written: readonly ArchivedRange[];
  readonly isComplete: boolean;
}

/** The contents of a batch of dead letters. If a batch is too large, the next kind is used. */
const BATCH_KINDS = ['records', 'one record', 'one without content'] as const;

export class DeadLetterWriter {
  /** The number of dead letters written since startup. */
  written = 0;
  /** The number of calls to `onFailure` since startup. */
  failures = 0;
  readonly #options: DeadLetterWriterOptions;

  constructor(options: DeadLetterWriterOptions) {
    this.#options = options;
  }

  /**
   * Writes dead letters for the archived records, and stops at the first failure. Never rejects. If the group
   * has no dead-letter topic, all records count as written.
   */
  async write(
    id: SharePartitionId,
    source: Partition,
    archived: readonly ArchivedRange[],
  ): Promise<DeadLetterResult> {
    const written: ArchivedRange[] = [];
    let failure: string | undefined;
    try {
      await this.#reportDeadJobs(id, source, archived);
      const topic = await this.#options.findTopic(id.groupId, source.id.topic);
      if (topic === undefined) return { written: archived, isComplete: true };
      failure = typeof topic === 'string' ? topic : await this.#writeTo(topic, id, source, archived, written);
    } catch (error) {
      failure = (error as Error).message;
    }
    if (failure === undefined) return { written, isComplete: true };
    this.failures += 1;
    const writtenTo = written.at(-1)?.lastOffset ?? -1;
    this.#options.onFailure(
      id,
      archived.filter(({ lastOffset }) => lastOffset > writtenTo),
      failure,
    );
    return { written, isComplete: false };
  }

  /** Returns the topic of the job ids, if the share partition belongs to a queue that has one. */
  findIdsTopic({ groupId }: SharePartitionId, source: Partition): string | undefined {
    const topic = idsTopicOf(groupId, source.id.topic);
    return topic !== undefined && this.#options.hasJobIds(groupId, topic) ? topic : undefined;
  }

  /** Repeating this has no effect, so it precedes the dead letters. */
  async #reportDeadJobs(
    id: SharePartitionId,
    source: Partition,
    archived: readonly ArchivedRange[],
  ): Promise<void> {
    const topic = this.findIdsTopic(id, source);
    if (topic === undefined) return;
    for (const range of archived.filter(({ reason }) => reason === 'exhausted')) {
      for (let from = range.firstOffset; from <= range.lastOffset;) {
        const commands = new DeadJobCommands(this.#options.clock.now(), source.id);
        from = await this.#copy(commands, source, range, from);
        const records = commands.build();
        const { errorCode } =
          records === undefined ? SUCCESS : await this.#options.produce(topic, 0, records);
        if (errorCode !== ErrorCode.NONE)
          throw new Error(`failed to produce to ${topic}: ${errorName(errorCode)}`);
      }
    }
  }

  /** Adds the finished ranges to `written`. Returns the reason of a failure. */
  async #writeTo(
    topic: DeadLetterTopic,
    { groupId, partition }: SharePartitionId,
    source: Partition,
    archived: readonly ArchivedRange[],
    written: ArchivedRange[],
  ): Promise<string | undefined> {
    const targetBytes = Math.min(BATCH_BYTES, topic.maxBatchBytes / 2);
    for (const range of archived) {
      const failure = describeFailure(groupId, range);
      for (let from = range.firstOffset; from <= range.lastOffset;) {
        let next = from;
        let outcome = SUCCESS;
        for (const kind of BATCH_KINDS) {
          const batch = new DeadLetterBatch(this.#options.clock.now(), source.id, failure, targetBytes);
          const part = kind === 'records' ? range : { ...range, lastOffset: from };
          next =
            topic.copiesRecords && kind !== 'one without content'
              ? Math.min(await this.#copy(batch, source, part, from), part.lastOffset + 1)
              : batch.addWithoutContent(part, from);
          outcome = await this.#produce(topic, partition % topic.partitions, batch);
          if (!isTooLarge(outcome)) break;
        }
        if (outcome.errorCode !== ErrorCode.NONE) {
          const details = outcome.errorMessage ? `: ${outcome.errorMessage}` : '';
          return `failed to produce to dead-letter topic ${topic.name}: ${errorName(outcome.errorCode)}${details}`;
        }
        written.push({ ...range, firstOffset: from, lastOffset: next - 1 });
        from = next;
      }
    }
    return undefined;
  }

  /**
   * Adds dead letters that contain the original records, starting at `from`. Returns the next offset to
   * process.
   */
  async #copy(
    batch: DeadLetterBatch | DeadJobCommands,
    source: Partition,
    range: ArchivedRange,
    from: number,
  ): Promise<number> {
    const limits = { maxBytes: BATCH_BYTES, atLeastOneBatch: true, upToOffset: range.lastOffset + 1 };
    let next = from;
    try {
      const slice = await source.read(from, limits);
      try {
        for (const buffer of slice.buffers) {
          for (
            let position = 0;
            position < buffer.length && !batch.isFull;
            position += batchSizeInBytes(buffer, position)
          )
            next = await this.#copyBatch(batch, range, next, buffer, position);
        }
        // An empty read means that the records have been deleted.
        return slice.byteLength === 0 ? range.lastOffset + 1 : next;
      } finally {
        for (const memory of slice.memory ?? []) memory.release();
      }
    } catch (error) {
      const isUnreadable =
        (error instanceof LogError && (error.code === 'CORRUPT' || error.code === 'OFFLINE')) ||
        error instanceof RecordError ||
        error instanceof CompressionError;
      if (!isUnreadable || source.log.isInaccessible === true) throw error;
      return batch.addWithoutContent(range, next);
    }
  }

  async #copyBatch(
    batch: DeadLetterBatch | DeadJobCommands,
    range: ArchivedRange,
    from: number,
    buffer: Uint8Array,
    position: number,
  ): Promise<number> {
    const end = batchNextOffset(buffer, position);
    if (batchIsControl(buffer, position)) return end;
    const bytes = buffer.subarray(
      position + RECORD_BATCH_OVERHEAD,
      position + batchSizeInBytes(buffer, position),
    );
    const compressed = { codec: batchCodecId(buffer, position), bytes };
    return this.#options.decompression.withDecompressed(compressed, this, (records) => {
      const cursor = new RecordCursor(buffer, position, records, 0, records.length);
      while (cursor.next()) {
        if (cursor.offset < from || cursor.offset > range.lastOffset) continue;
        if (batch.isFull) return cursor.offset;
        batch.copy(cursor);
      }
      return end;
    });
  }

  async #produce(topic: DeadLetterTopic, partition: number, batch: DeadLetterBatch): Promise<Outcome> {
    const records = batch.build();
    if (records === undefined) return SUCCESS;
    // The leader cannot always report this, because it closes the connection on an oversized request.
    if (records.length > topic.maxBatchBytes)
      return errorOutcome(
        ErrorCode.MESSAGE_TOO_LARGE,
        `A dead letter has ${records.length} bytes. Increase the topic's max.message.bytes.`,
      );
    let outcome = await this.#options.produce(topic.name, partition, records);
    for (
      let attempt = 1;
      attempt < MAX_ATTEMPTS && outcome.errorCode !== ErrorCode.NONE && !isTooLarge(outcome);
      attempt++
    ) {
      await sleep(this.#options.clock, backoff(BACKOFF, attempt, this.#options.random));
      outcome = await this.#options.produce(topic.name, partition, batch.build() as Uint8Array);
    }
    if (outcome.errorCode === ErrorCode.NONE) this.written += batch.recordCount;
    return outcome;
  }
}

const isTooLarge = ({ errorCode }: Outcome): boolean =>
  errorCode === ErrorCode.MESSAGE_TOO_LARGE || errorCode === ErrorCode.RECORD_LIST_TOO_LARGE;

type Content = Pick<FailedRecord, 'key' | 'value' | 'headers'>;
const NO_CONTENT: Content = { key: null, value: null, headers: new Map() };

const contentOf = (cursor: RecordCursor): Content => ({
  key: cursor.key,
  value: cursor.value,
  headers: {
    size: cursor.headerCount,
    [Symbol.iterator]: () => cursor.headers.map(({ key, value }) => [key, value] as const).values(),
  },
});

const describeFailure = (groupId: string, range: ArchivedRange): FailureDescription => ({
  format: 'share-group',
  consumer: groupId,
  reason: REASONS[range.reason],
  details: { 'delivery.count': String(range.deliveryCount) },
});

/** Builds one batch of dead letters. */
class DeadLetterBatch {
  readonly #timestamp: number;
  readonly #source: Partition['id'];
  readonly #failure: FailureDescription;
  readonly #targetBytes: number;
  readonly #builder = new BatchBuilder();
  #built: Uint8Array | undefined;

  constructor(timestamp: number, source: Partition['id'], failure: FailureDescription, targetBytes: number) {
    this.#targetBytes = targetBytes;
    this.#timestamp = timestamp;
    this.#source = source;
    this.#failure = failure;
  }

  get recordCount(): number {
    return this.#builder.recordCount;
  }

  get isFull(): boolean {
    return this.recordCount > 0 && this.#builder.sizeInBytes >= this.#targetBytes;
  }

  copy(record: RecordCursor): void {
    this.#add(record.offset, contentOf(record));
  }

  #add(offset: number, content: Content): void {
    const { topic, partition } = this.#source;
    const draft = new DeadLetterDraft({ topic, partition, offset, ...content }, this.#failure);
    const letter = draft.build();
    const headers = letter.headers.map(([key, value]) => ({
      key,
      value: typeof value === 'string' ? Buffer.from(value) : value,
    }));
    this.#builder.append(this.#timestamp, letter.key, letter.value, headers);
  }

  /** Adds dead letters without the original content. Returns the next offset to process. */
  addWithoutContent({ lastOffset }: ArchivedRange, from: number): number {
    let offset = from;
    for (; offset <= lastOffset && !this.isFull; offset++) this.#add(offset, NO_CONTENT);
    return offset;
  }

  /**
   * Returns the encoded batch, or undefined if it has no records. Every call returns a fresh copy, because
   * the log writes offsets into the bytes.
   */
  build(): Uint8Array | undefined {
    if (this.#builder.recordCount === 0) return undefined;
    this.#built ??= this.#builder.build();
    return this.#built.slice();
  }
}
