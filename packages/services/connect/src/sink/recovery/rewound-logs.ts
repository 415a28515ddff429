// Opens a sink's partition writers at the point where the destination and the log agree, and reports the
// partitions whose logs have lost records that the sink had received. It lets the writer delete the rows
// that those records have inserted.
//
// Invariants:
// - A writer gets no record before its history has been checked against the log.
// - No writer is opened on a drill, and no writer follows the rewind of a mirror's copy.

import type { Kafka, Logger, TopicPartition } from '@moldau/client';
import {
  checkPosition,
  findBaseVersion,
  findPreviousBaseVersion,
  hasLostRecords,
  type LogPosition,
  openLogReader,
  openSinkLog,
  type SinkHistory,
  type SinkLog,
} from '@moldau/client/service';
import { rejectDrill } from '../../runtime/cluster-recovery.ts';
import { ConnectorFailure, RetriableError } from '../../api/connector.ts';
import type { BufferingSinkWriter, Ownership, PartitionWriter, UndoneInserts } from '../../api/writer-api.ts';
import { findAbortedTail, markAbortedTail } from './aborted-tail.ts';
import {
  type CheckedHistory,
  checkHistory,
  createOwnership,
  isAtChange,
  isAtRewind,
  loadMigration,
  type LogRewind,
} from './check-history.ts';
import { createClaimant } from './claimant.ts';
import { DestinationHistory } from '../history/destination-history.ts';
import type { Redrives } from '../history/redrives.ts';
import type { OpenedWriter } from '../partition-pipeline.ts';
import { NotOwnerError } from '../../toolkit/not-owner-error.ts';
import { errorMessage, isRetriableKafkaError } from '../../toolkit/retry.ts';
import type { OffsetRange, RewindReport, SkipReport } from './rewind-warning.ts';
import { type Commit, findUndoneReset } from './undone-reset.ts';

export interface RewoundLogsOptions {
  readonly kafka: Kafka;
  readonly writer: BufferingSinkWriter;
  readonly logger: Logger;
  readonly isReplica: boolean;
  readonly redrives: Redrives;
  readonly storesOffsets?: boolean | undefined;
  /** Whether an operator can reset the offsets that the destination stores. */
  readonly resetsOffsets?: boolean | undefined;
  readonly gaps?:
    | { readonly findLeadingGap: (partition: TopicPartition) => Promise<number | undefined> }
    | undefined;
  readonly readCommit: (partition: TopicPartition, signal: AbortSignal) => Promise<Commit | undefined>;
  /** Runs a write that belongs to no batch. */
  readonly write: <T>(
    partition: TopicPartition,
    ownerEpoch: number | undefined,
    work: () => Promise<T>,
  ) => Promise<T>;
}

export interface CheckedWriter extends OpenedWriter {
  /** The writer's position before a rewind of the log has lowered it. */
  readonly storedPosition: number;
  readonly isUndeleted: boolean;
  /** If set, the destination lacks the rows of the records from this offset on, whatever was committed. */
  readonly rereadOffset: number | undefined;
}

interface PartitionState {
  /** As the status shows it. */
  readonly name: string;
  /** The last rewind that this task has found. */
  rewind?: LogRewind | undefined;
  /** What the writer has done about that rewind. */
  undone?: UndoneInserts | undefined;
  /** The offset at which the writer has deleted rows, until a later record follows. */
  awaitedOffset?: number | undefined;
  /** True if the last check has found a loss in the history, which can be from before this task started. */
  hasLoss?: boolean;
  repeated?: OffsetRange | undefined;
  /** What an operator's offset has skipped. See undone-reset.ts. */
  skipped?: OffsetRange;
}

export class RewoundLogs {
  readonly #options: RewoundLogsOptions;
  readonly #partitions = new Map<string, PartitionState>();

  constructor(options: RewoundLogsOptions) {
    this.#options = options;
  }

  get reports(): readonly RewindReport[] {
    return [...this.#partitions.values()]
      .filter(({ rewind, undone, hasLoss }) => rewind !== undefined || undone !== undefined || hasLoss)
      .map(({ name, rewind, undone, awaitedOffset, repeated }) => ({
        name,
        rewind,
        undone,
        awaitsSource: awaitedOffset !== undefined,
        repeated,
      }));
  }

  get skips(): readonly SkipReport[] {
    return [...this.#partitions.values()].flatMap(({ name, skipped }) => (skipped ? { name, skipped } : []));
  }

  /** Called with the last record of each delivered batch. */
  onRecord(partition: TopicPartition, offset: number): void {
    const state = this.#getState(partition);
    if (offset >= (state.awaitedOffset ?? Infinity)) state.awaitedOffset = undefined;
  }

  /** @throws RetriableError, ConnectorFailure, or the error of the sink */
  async open(partition: TopicPartition, signal: AbortSignal, readFrom?: number): Promise<CheckedWriter> {
    try {
      return await this.#open(partition, signal, readFrom);
    } catch (error) {
      // A mirror's copy that is merely behind needs no takeover.
      if (error instanceof NotOwnerError)
        await rejectDrill(this.#options.kafka, { topic: partition.topic, signal }).catch(rethrowAsSinkError);
      throw error;
    }
  }

  async #open(partition: TopicPartition, signal: AbortSignal, readFrom?: number): Promise<CheckedWriter> {
    const { kafka, storesOffsets = false, resetsOffsets = false, readCommit } = this.#options;
    // Even opening a writer can fence the real one, or remove its unfinished files.
    const ownerEpoch = await rejectDrill(kafka, { signal }).catch(rethrowAsSinkError);
    const log = openSinkLog(kafka.cluster, partition, signal);
    const writer = await this.#openWriter(partition, signal, log, ownerEpoch);
    try {
      const followed = await checkHistory(writer, log, ownerEpoch);
      const checked = await markAbortedTail(kafka, partition, followed, signal);
      const { rewind } = checked;
      if (rewind !== undefined) await rejectDrill(kafka, { topic: partition.topic, signal });
      if (rewind !== undefined && writer.start === undefined)
        throw new ConnectorFailure(
          `The destination has ${partition.topic}-${partition.partition} up to offset ${writer.position}, ` +
            'but the log was rewound or recreated, and the sink cannot continue. Configure another destination.',
        );
      if (rewind !== undefined) this.report(partition, rewind);
      const isUndeleted = checked.change === 'undeleted';
      const reset = await findUndoneReset(checked, {
        log,
        storesOffsets,
        resetsOffsets,
        readCommit: async () => (await readCommit(partition, signal)) ?? { offset: readFrom ?? 0 },
      });
      if (reset.skipped !== undefined) this.#reportSkipped(partition, reset.skipped);
      const history = new DestinationHistory(reset.history, this.#options);
      const { baseVersion } = history;
      const { position, deliveries } = checked.history;
      const isUndone = reset.offset !== undefined || checked.history !== followed.history;
      this.#updateLoss(partition, history.checked, { isUndeleted, isUndone });

      const storedPosition = writer.position;
      const startsLate = storesOffsets && storedPosition === 0 && (readFrom ?? 0) > 0;
      const lostFrom = startsLate ? await this.#options.gaps?.findLeadingGap(partition) : undefined;
      writer.start?.({
        position: deliveries.next,
        readFrom,
        lostFrom,
        baseVersion,
        history: (next, written = storesOffsets ? 0 : checked.rereadEnd) => history.format(next, written),
      });
      const undone = await this.#undoInserts(partition, { writer, history }, checked, signal);
      const rereads = isAtChange(checked.history) && (isUndeleted || undone?.hasEverDeleted === true);
      const rereadOffset = reset.offset ?? (rereads ? position.offset : undefined);
      return { writer, history, storedPosition, isUndeleted, rereadOffset };
    } catch (error) {
      await writer.discard();
      return rethrowAsSinkError(error);
    }
  }

  async #openWriter(
    partition: TopicPartition,
    signal: AbortSignal,
    log: SinkLog,
    ownerEpoch: number | undefined,
  ): Promise<PartitionWriter> {
    const open = ({ claim, verify }: Ownership): Promise<PartitionWriter> =>
      this.#options.writer.openPartition(partition, signal, {
        claim,
        cluster: createClaimant(this.#options.kafka, ownerEpoch, signal),
        verify: (history) => verify(history).catch(rethrowAsSinkError),
      });
    const writer = await open(createOwnership(log, ownerEpoch));
    const migrate = await loadMigration(writer.history);
    if (migrate === undefined) return writer;
    // A claim is synchronous, so it cannot load the migration itself.
    await writer.discard();
    this.#options.logger.info(
      { event: 'sink.history_migrating', topic: partition.topic, partition: partition.partition },
      'continuing the history that an earlier release has stored',
    );
    return await open(createOwnership(log, ownerEpoch, migrate));
  }

  /**
   * Reports a rewind before a position that neither the destination nor the group has stored.
   *
   * @throws RetriableError or KafkaError
   */
  async check(partition: TopicPartition, read: LogPosition, signal: AbortSignal): Promise<void> {
    try {
      const log = openLogReader(this.#options.kafka.cluster, partition, { signal });
      const { outcome, position } = await checkPosition(log, read);
      if (outcome !== 'intact')
        this.report(partition, { offset: position.offset, previousOffset: read.offset });
    } catch (error) {
      rethrowAsSinkError(error);
    }
  }

  /** @throws RetriableError or KafkaError */
  async wasUndeleted(topic: string, signal: AbortSignal): Promise<boolean> {
    // A merge covers the partitions from 0 on.
    const log = openSinkLog(this.#options.kafka.cluster, { topic, partition: 0 }, signal);
    return (await log.listMerges().catch(rethrowAsSinkError)).length > 0;
  }

  /** The consumer and the destination can find the same rewind, which is logged once. */
  report({ topic, partition }: TopicPartition, rewind: LogRewind): void {
    const state = this.#getState({ topic, partition });
    const known = state.rewind;
    if (known?.offset === rewind.offset && known.previousOffset >= rewind.previousOffset) return;
    state.rewind = rewind;
    if (known?.offset !== rewind.offset) state.undone = undefined;
    this.#options.logger.warn(
      { event: 'sink.log_rewound', topic, partition, ...rewind },
      'the log was rewound or recreated, continuing with its new records',
    );
  }

  #reportSkipped(partition: TopicPartition, skipped: OffsetRange): void {
    const state = this.#getState(partition);
    if (state.skipped !== undefined) return;
    state.skipped = skipped;
    this.#options.logger.warn(
      { event: 'sink.offset_moved', ...partition, offset: skipped.end, previousOffset: skipped.start },
      'continuing at an offset that an operator has set, possibly before a reset',
    );
  }

  /** `isUndone` is true if a restore or an undeletion has undone a reset, or the commit of a transaction. */
  #updateLoss(
    partition: TopicPartition,
    history: SinkHistory,
    { isUndeleted, isUndone }: { readonly isUndeleted: boolean; readonly isUndone: boolean },
  ): void {
    const state = this.#getState(partition);
    const { hasLoss: hadLoss = false } = state;
    // A replica has one row for each key, however often it gets a record.
    state.repeated = this.#options.isReplica ? undefined : history.repeated;
    // In an unchanged log, the range comes from redrives, which have their own warning.
    const hasChanged = findBaseVersion(history) > 0n || isUndone || hadLoss;
    state.hasLoss = hasLostRecords(history) || (hasChanged && state.repeated !== undefined);
    // The lost records are back. A destination that has stored nothing since the loss sees no undeletion.
    if (!state.hasLoss && (hadLoss || isUndeleted)) state.rewind = undefined;
  }

  async #undoInserts(
    partition: TopicPartition,
    { writer, history }: OpenedWriter,
    { change, rewind, mayLackRecords }: CheckedHistory,
    signal: AbortSignal,
  ): Promise<UndoneInserts | undefined> {
    const { kafka, logger, writer: sink } = this.#options;
    const state = this.#getState(partition);
    if (sink.undoesInserts !== true) return undefined;
    // Nothing shows that the source still writes to a recreated topic.
    if (change !== 'none' && change !== 'rewound') {
      state.undone = undefined;
      return undefined;
    }
    const resumeOffset = history.checked.position.offset;
    const isRewind = isAtRewind(history.checked);
    // A snapshot aborts the open transaction that its original has committed.
    if (!isRewind && !mayLackRecords) return undefined;
    const { offset, isPartial } = await findAbortedTail(kafka, partition, resumeOffset, signal);
    if (!isRewind && offset === resumeOffset && !isPartial) return undefined;
    const baseVersion = isRewind ? findPreviousBaseVersion(history.checked) : history.baseVersion;
    const undo = async () => await writer.undoInserts?.({ offset, resumeOffset, baseVersion });
    const result = await this.#options.write(partition, history.checked.epochs?.owner, undo);
    const undone = result && { ...result, keepsRows: result.keepsRows || isPartial };
    if (undone !== undefined && (isRewind ? undone.hasEverDeleted : undone.deletedRows > 0))
      state.awaitedOffset = resumeOffset;
    if (undone === undefined || (rewind === undefined && undone.deletedRows === 0 && !undone.keepsRows))
      return undone;
    const { deletedRows, keepsRows } = undone;
    state.undone = undone;
    if (deletedRows > 0 || keepsRows)
      logger.warn(
        { event: 'sink.inserts_undone', ...partition, deletedRows, keepsRows },
        'deleted the rows that lost records had inserted',
      );
    return undone;
  }

  #getState({ topic, partition }: TopicPartition): PartitionState {
    const name = `${topic}-${partition}`;
    if (!this.#partitions.has(name)) this.#partitions.set(name, { name });
    return this.#partitions.get(name)!;
  }
}

function rethrowAsSinkError(error: unknown): never {
  throw isRetriableKafkaError(error) ? new RetriableError(errorMessage(error), { cause: error }) : error;
}
