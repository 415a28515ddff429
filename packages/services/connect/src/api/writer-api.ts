// The part of the connector SDK through which a sink receives records: the writers that its `open` returns.

import type { Headers, TopicPartition } from '@moldau/client';
import type { Data, DataSchema } from '@moldau/schemas/data/schema';
import type { Claimant, DestinationOwnership } from './destination-api.ts';
import type { SharedTransaction } from './round-api.ts';

/** A record that a sink writes to its destination. */
export interface SinkRecord extends TopicPartition {
  /** The topic that the record was read from, if a transform has changed `topic`. */
  readonly originalTopic?: string | undefined;
  readonly offset: number;
  /**
   * Identifies the record within its partition. Use it instead of the offset for a key or a document id. It
   * is the same when the record is delivered again, redriven, or moved by an undeletion. If the sink stores
   * its history, it also differs from that of a record that had the offset before a restore. Treat it as
   * opaque. It fits in 63 bits.
   */
  readonly id: bigint;
  /**
   * Orders the writes of a partition. If the sink stores its history, a record gets a higher version than
   * those before it, even if a restore has lowered the offsets. Treat it as opaque. It fits in 63 bits.
   */
  readonly version: bigint;
  /** Milliseconds since the Unix epoch, or -1 if the record has no timestamp. */
  readonly timestamp: number;
  /** The key after conversion: a JSON value, a string or bytes. The same applies to `value`. */
  readonly key: unknown;
  readonly value: unknown;
  /** The schema of the key, if the converter provides one. The same applies to `valueSchema`. */
  readonly keySchema?: DataSchema | undefined;
  readonly valueSchema?: DataSchema | undefined;
  /**
   * For plain JSON, the types that the topic's JSON Schema declares, after the transforms. It is one object
   * for each version. The value is not validated, so it can have undeclared properties and other types.
   */
  readonly declaredSchema?: DataSchema | undefined;
  readonly headers: Headers;
  /** The key and the value as the topic has them, if the sink `keepsBytes`. Valid only during the write. */
  readonly bytes?: { readonly key: Uint8Array | null; readonly value: Uint8Array | null } | undefined;
  /** For a tombstone of the PostgreSQL source, its delete event, if compaction can have removed it. */
  readonly deleteEvent?: Data | undefined;
}

/** Marks a record as permanently unwritable. The record is then handled according to errors.tolerance. */
export type RejectRecord = (record: SinkRecord, reason: unknown) => void;

export interface WriteContext {
  readonly reject: RejectRecord;
  /** Aborted when the partition is reassigned to another worker. The sink can then abandon the write. */
  readonly signal: AbortSignal;
  /**
   * Throws a RewindError if another worker or cluster has changed the partition's entry in `histories`. The
   * runtime checks that before each batch. Call it again before overwriting data that can be newer.
   */
  readonly checkOwner: () => Promise<void>;
}

/** A sink whose records are durable in the destination as soon as `write` resolves. */
export interface SinkWriter {
  /**
   * Writes records of one partition, in offset order. Calls for different partitions can run concurrently.
   */
  write(records: readonly SinkRecord[], context: WriteContext): Promise<void>;
  /** Called before this task writes a partition, for example to fence its former owner. */
  acquire?(partition: TopicPartition, signal: AbortSignal): Promise<void>;
  /** Provide it if the destination uses the `id` or the `version` of the records. */
  readonly histories?: HistoryStore | undefined;
  /** @internal Keeps other clusters away. */
  readonly destinations?: DestinationOwnership | undefined;
  /** Provide it, with `histories`, to delete the rows that lost records have inserted. */
  readonly trackInserts?: ((partition: TopicPartition, signal: AbortSignal) => InsertTracker) | undefined;
  /** Returns how the destination can differ from the records, for the `warning` of the status. */
  findWarning?(): string | undefined;
  /**
   * Removes the records of forgotten keys. The runtime then also omits them, and gives the others their
   * `bytes`. It resolves to a sentence if some of them stay.
   *
   * @internal
   */
  erase?(erasure: Erasure): Promise<string | undefined>;
  close?(): Promise<void> | void;
}

/** What a sink removes for one topic. */
export interface Erasure {
  readonly topic: string;
  /** The topic that the transforms give its records. It can end in the wildcard `*`. */
  readonly routedTopic: string;
  /** All forgotten keys of the topic. See ErasedKeys. */
  readonly keys: {
    readonly fingerprint: string;
    readonly maxUntilMs: number;
    covers(key: Uint8Array | null, timestamp: number): boolean;
  };
  /** Those that the destination can still have: the time of the newest erased record, by the key's digest. */
  readonly due: ReadonlyMap<string, number>;
  readonly signal: AbortSignal;
  /** With it, the sink claims the destination before it removes anything. */
  readonly cluster?: Claimant | undefined;
  /** Keeps the task from counting as stalled. */
  readonly onProgress: () => void;
}

/** Remembers the rows that the records of one partition insert. See `PartitionWriter.undoInserts`. */
export interface InsertTracker {
  /** Called before the records are written. See `WriterStart.baseVersion`. */
  add(records: readonly SinkRecord[], baseVersion: bigint): Promise<void>;
  undo(lost: LostRecords, baseVersion: bigint): Promise<UndoneInserts | undefined>;
}

/** The records that a destination has received, but that the log has lost or aborted since. */
export interface LostRecords {
  readonly offset: number;
  /** Where the destination continues. The records from `offset` up to here are aborted. */
  readonly resumeOffset: number;
  /** The base version with which the records were written. It is the current one if they are only aborted. */
  readonly baseVersion: bigint;
}

export interface UndoneInserts {
  readonly deletedRows: number;
  /** True if the destination can still have rows that lost records have inserted. */
  readonly keepsRows: boolean;
  /** True if this call or an earlier one has deleted rows. The runtime then reads from the rewind on. */
  readonly hasEverDeleted: boolean;
}

/** Keeps one text for each partition in the destination. The runtime stores it before it writes records. */
export interface HistoryStore {
  /** Resolves to undefined if nothing is stored. */
  read(partition: TopicPartition, signal: AbortSignal): Promise<string | undefined>;
  /**
   * Replaces the text atomically with the result of `change`, unless that is undefined. It can call `change`
   * again after a conflict, and passes its errors on.
   */
  update(
    partition: TopicPartition,
    change: (stored: string | undefined) => string | undefined,
    signal: AbortSignal,
  ): Promise<void>;
}

/** Keeps a former owner or an older copy of the cluster away from a destination. Pass its errors on. */
export interface Ownership {
  /**
   * Returns the history to store at once, if this cluster has taken over. A write must then succeed only if
   * the destination still has the history that its writer knows.
   *
   * @throws RetriableError if another cluster has taken over
   */
  readonly claim: (history: string | undefined) => string | undefined;
  /**
   * Checks a history against the log, which the runtime otherwise does only after the writer has been opened.
   *
   * @throws RetriableError if this cluster is an older copy
   */
  readonly verify: (history: string | undefined) => Promise<void>;
  /** @internal For `destinations.claim`. */
  readonly cluster?: Claimant | undefined;
}

/** Where a `PartitionWriter` continues, after the runtime has checked its history against the log. */
export interface WriterStart {
  /** The writer's new `position`. It is lower than the stored one if the log was rewound. */
  readonly position: number;
  /**
   * The offset from which the runtime reads the log for this writer, if it does. It is after `position` if
   * records have expired, for example. The writer never receives the offsets in between.
   */
  readonly readFrom?: number | undefined;
  /** Set if the writer has no position, and the records from this offset on were deleted unread. */
  readonly lostFrom?: number | undefined;
  /** A record's `version` is this value plus its offset. It rises whenever the log's offsets change. */
  readonly baseVersion: bigint;
  /**
   * Returns the opaque text to store atomically with an offset. It covers all records passed to put() so far.
   * Get the text again if you reject another record before that offset.
   *
   * @param position that offset, or 0 if the destination stores none
   * @param written for a destination that stores none, the offset after the last batch that it has written
   */
  readonly history: (position: number, written?: number) => string;
}

/** A table that lacks changes, while the sink continues with the others. */
export interface SetAsideTable {
  readonly name: string;
  /** Sentences that name the table, the cause and the remedy. */
  readonly reason: string;
}

/** A sink that buffers records before they become durable, for example in a file. */
export interface BufferingSinkWriter {
  /** Called when a partition is assigned to this worker, and again after a failure. */
  openPartition(
    partition: TopicPartition,
    signal: AbortSignal,
    ownership?: Ownership,
  ): Promise<PartitionWriter>;
  /** @internal Keeps other clusters away. `openPartition` and `erase` must claim their topic first. */
  readonly destinations?: DestinationOwnership | undefined;
  /** @internal With it, one task writes all partitions, and commits only states that their source had. */
  readonly transaction?: SharedTransaction | undefined;
  /** If true, a partition is opened after a takeover even if it has no new record, to claim it. */
  readonly storesHistory?: boolean | undefined;
  /** If true, a partition is opened for `undoInserts` even if it has no new record. */
  readonly undoesInserts?: boolean | undefined;
  /** If true, the runtime reads a partition again when its writer's `position` has decreased. */
  readonly refills?: boolean | undefined;
  /** Returns the table of a topic's latest records, so that the status can name it. */
  findTable?(topic: string): string | undefined;
  /**
   * Returns the tables whose changes the sink itself holds back. The task is then `stalled`. A partition of
   * such a sink is opened even if it has no new record, so that the sink can resume those changes.
   */
  readonly listSetAside?: (() => readonly SetAsideTable[]) | undefined;
  /** Returns how the destination can differ from the records, for the `warning` of the status. */
  findWarning?(): string | undefined;
  /** @internal See `SinkWriter.erase`. */
  erase?(erasure: Erasure): Promise<string | undefined>;
  close?(): Promise<void> | void;
}

export type ProbeEffect = 'stored' | 'repeatable';

/** Buffers and flushes the records of one partition. The runtime never calls its methods concurrently. */
export interface PartitionWriter {
  /**
   * The offset of the first record that the destination does not have yet, or 0 if the destination has no
   * records. The runtime skips earlier records.
   */
  readonly position: number;
  /** The text of `WriterStart.history` that was stored with `position`, if any. */
  readonly history?: string | undefined;
  /**
   * Called once before the first put(). If a writer that has a `position` lacks this method, its task fails
   * when the log ends before that position.
   */
  start?(start: WriterStart): void;
  /**
   * Called after start() if the destination has lost records, and the sink `refills`. If the log starts after
   * `position`, store that gap and advance `position`.
   */
  prepareRefill?(logStartOffset: number): Promise<void>;
  /**
   * Stores the history, and deletes the rows that lost records have inserted, if their source sends them
   * again. It is called between start() and the first put(), possibly several times for the same records.
   *
   * @returns undefined if the destination has never had such a row
   */
  undoInserts?(lost: LostRecords): Promise<UndoneInserts | undefined>;
  /**
   * Buffers records. If this method throws, the writer is discarded. After a RetriableError, a new writer
   * receives all records starting at the last durable offset.
   *
   * @param nextOffset the offset after the last record
   * @param reject marks a record as permanently unwritable. It can be called only until the next flush() has
   *   resolved, because the records' original bytes are released then.
   * @param flushDeadLetters stores the dead letters of rejected records, and throws if the task must fail at
   *   a rejected record. If you reject records later, in flush(), await this before the destination's offset
   *   moves past them.
   */
  put(
    records: readonly SinkRecord[],
    nextOffset: number,
    reject: RejectRecord,
    flushDeadLetters: () => Promise<void>,
  ): Promise<void>;
  /**
   * Flushes the records that are due, or all records if `force` is true. Called after each put() and every
   * second until all records are durable. After a RetriableError, flush() is called again, so throw that
   * error only if the buffered records are still intact. Otherwise throw RewindError.
   *
   * @param onProgress call it between the requests of a long flush, with the number of buffered records that
   *   are written so far. The task is then not `stalled`, and a new maximum renews the limits on retries.
   * @returns the offset before which the destination has every record
   */
  flush(force: boolean, onProgress?: (written: number) => void): Promise<number>;
  /**
   * Calls `reject` for the records that put() and flush() would reject, without moving the destination's
   * offset. The runtime uses it while a sink that `writesEvents` has stopped after too many rejections.
   * Nothing is buffered then, and only probe() and discard() follow.
   *
   * @returns `stored` if the other records are now in the destination, and must not be written again
   */
  probe?(records: readonly SinkRecord[], nextOffset: number, reject: RejectRecord): Promise<ProbeEffect>;
  /** Drops the buffered records that have not been flushed. */
  discard(): Promise<void>;
}
