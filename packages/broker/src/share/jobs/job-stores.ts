// Keeps the job ids of the queues whose `Q.ids` topic this process leads. A topic is loaded at its first
// request. Requests are served in rounds:
//
//   apply the committed command records ──> apply the waiting requests ──> append one batch ──> respond
//
// Invariants:
// - A result is returned only after the state that it depends on is durable under this leader.
// - After any failure, the table is discarded and loaded again.
// - A command is applied once, because the position of the next one is in the batch that has its effects.
// - A record is never called obsolete while a command that could register it is unread.
import { ErrorCode } from '@moldau/protocol';
import {
  COMMAND_KEY_PREFIX,
  decodeJobOperation,
  decodeStoredJob,
  decodeTablePosition,
  type JobOperation,
  type JobResult,
} from '@moldau/protocol/records/job';
import type { Clock } from '@moldau/runtime';
import { CoordinatorAppendError } from '../../coordinator/runtime/coordinator-error.ts';
import type { LogVisitor } from '../../coordinator/runtime/coordinator-log.ts';
import {
  PartitionCoordinatorLog,
  visitBatches,
} from '../../coordinator/runtime/partition-coordinator-log.ts';
import type { Partition } from '../../partition/partition.ts';
import type { AbortedTransaction } from '../../storage/aborted-transaction.ts';
import type { LogSlice } from '../../storage/partition-log.ts';
import { JOB_KEY_PREFIX, JobTable } from './job-table.ts';

const TABLE_KEY = 'table';
/** The memory for a queue's completed and canceled jobs, and again for its dead ones. */
const MAX_HISTORY_BYTES = 16 * 1024 * 1024;
/** `add()` is rejected from this fraction of the memory on. The rest is for jobs that are already durable. */
const RESERVE_FRACTION = 3 / 4;
/** How often a request makes the other queues delete their expired jobs. */
const SWEEP_INTERVAL_MS = 10_000;
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** The partition of a queue's ids, during one leader epoch. */
export interface JobPartition {
  readonly partition: Partition;
  readonly leaderEpoch: number;
  isWritable(): boolean;
  /** Reads some batches before the last stable offset. */
  read(
    offset: number,
  ): Promise<{ readonly slice: LogSlice; readonly aborted: readonly AbortedTransaction[] }>;
}

interface Memory {
  readonly maxBytes: number;
  usedBytes: number;
  maxHistoryBytes: number;
}

interface Request extends PromiseWithResolvers<JobResult[]> {
  readonly operations: readonly JobOperation[];
}

export class JobStores {
  readonly #clock: Clock;
  readonly #memory: Memory;
  readonly #stores = new Map<Partition, JobStore>();
  #sweptAt = -Infinity;

  constructor(clock: Clock, maxBytes: number) {
    this.#clock = clock;
    this.#memory = { maxBytes, usedBytes: 0, maxHistoryBytes: MAX_HISTORY_BYTES };
  }

  /** @throws CoordinatorAppendError or LogError. The operations may have been applied. */
  apply(source: JobPartition, operations: readonly JobOperation[]): Promise<JobResult[]> {
    let store = this.#stores.get(source.partition);
    if (store?.isCurrent !== true) {
      store?.close();
      store = new JobStore(source, this.#clock, this.#memory);
      this.#stores.set(source.partition, store);
    }
    // All histories together take at most a quarter of the memory.
    this.#memory.maxHistoryBytes = Math.min(MAX_HISTORY_BYTES, this.#memory.maxBytes / 8 / this.#stores.size);
    const results = store.apply(operations);
    if (this.#clock.monotonic() >= this.#sweptAt + SWEEP_INTERVAL_MS) this.#sweep();
    return results;
  }

  #sweep(): void {
    this.#sweptAt = this.#clock.monotonic();
    for (const [partition, store] of this.#stores) {
      if (store.isCurrent) store.start();
      else {
        store.close();
        this.#stores.delete(partition);
      }
    }
  }
}

class JobStore {
  readonly #source: JobPartition;
  readonly #clock: Clock;
  readonly #memory: Memory;
  readonly #log: PartitionCoordinatorLog;
  readonly #table: JobTable;
  readonly #requests: Request[] = [];
  #state: 'unloaded' | 'idle' | 'serving' | 'closed' = 'unloaded';
  /** The commands before this offset were applied. */
  #commandOffset = 0;
  #countedBytes = 0;

  constructor(source: JobPartition, clock: Clock, memory: Memory) {
    this.#source = source;
    this.#clock = clock;
    this.#memory = memory;
    this.#log = new PartitionCoordinatorLog(source.partition, source.leaderEpoch, clock);
    this.#table = new JobTable(clock.now());
  }

  get isCurrent(): boolean {
    return this.#state !== 'closed' && this.#source.isWritable();
  }

  apply(operations: readonly JobOperation[]): Promise<JobResult[]> {
    const request = { operations, ...Promise.withResolvers<JobResult[]>() };
    this.#requests.push(request);
    this.start();
    return request.promise;
  }

  /** Starts a round, unless one is in progress. */
  start(): void {
    if (this.#state === 'unloaded' || this.#state === 'idle') void this.#serve();
  }

  close(): void {
    this.#state = 'closed';
    this.#countMemory();
  }

  async #serve(): Promise<void> {
    const isLoaded = this.#state === 'idle';
    this.#state = 'serving';
    try {
      if (!isLoaded) await this.#load();
      do await this.#runRound();
      while (this.#requests.length > 0);
      if (this.isCurrent) this.#state = 'idle';
      else this.close();
    } catch (error) {
      this.close();
      for (const { reject } of this.#requests.splice(0)) reject(error);
    }
  }

  #load(): Promise<void> {
    const table = this.#table;
    const now = this.#clock.now();
    const record: LogVisitor['record'] = ({ key, value }, _offset, timestamp, producer) => {
      table.createdAt = Math.min(table.createdAt, timestamp);
      if (producer !== undefined) return;
      const name = decoder.decode(key);
      if (name.startsWith(JOB_KEY_PREFIX))
        table.restore(
          name.slice(JOB_KEY_PREFIX.length),
          value === null ? undefined : decodeStoredJob(value),
          now,
        );
      const position = name === TABLE_KEY && value !== null ? decodeTablePosition(value) : undefined;
      if (position === undefined) return;
      table.createdAt = position.createdAt;
      this.#commandOffset = position.commandOffset;
    };
    return this.#log.load({ record, marker: () => {} });
  }

  async #runRound(): Promise<void> {
    const requests = [...this.#requests];
    const { highWatermark } = this.#source.partition;
    const isBlocked = (await this.#applyCommands()) === 'full';
    const now = this.#clock.now();
    const apply = (operation: JobOperation): JobResult => {
      const { type } = operation;
      const result = this.#table.apply(
        operation,
        now,
        this.#isFull(type === 'reserve' ? RESERVE_FRACTION : 1),
      );
      if (result.outcome !== 'ignored' || (type !== 'claim' && type !== 'fail')) return result;
      const commandOffset = Math.min(highWatermark, operation.commandOffset ?? Infinity);
      if (operation.token === undefined || this.#commandOffset >= commandOffset) return result;
      return { outcome: isBlocked ? 'full' : 'busy', commandOffset };
    };
    const results = requests.map(({ operations }) => operations.map(apply));
    const changes = this.#table.endRound(now, this.#memory.maxHistoryBytes);
    this.#countMemory();
    if (!this.isCurrent)
      throw new CoordinatorAppendError(ErrorCode.NOT_LEADER_OR_FOLLOWER, 'the leader has changed');
    if (changes.size > 0) await this.#append(changes, now);
    else if (requests.length > 0) await this.#log.confirmLeadership();
    for (const [index, { resolve }] of this.#requests.splice(0, requests.length).entries())
      resolve(results[index]!);
  }

  /** Returns why it has stopped. */
  async #applyCommands(): Promise<'end' | 'busy' | 'full'> {
    const { lastStableOffset, logStartOffset } = this.#source.partition;
    this.#commandOffset = Math.max(this.#commandOffset, logStartOffset);
    while (this.#commandOffset < lastStableOffset) {
      const { commands, nextOffset } = await this.#readCommands();
      for (const { key, operation, offset, timestamp } of commands) {
        this.#commandOffset = offset;
        const { outcome } = this.#table.apply(operation, timestamp, this.#isFull(1));
        if (outcome === 'busy' || outcome === 'full') return outcome;
        this.#table.deleteKey(key);
      }
      this.#commandOffset = nextOffset;
    }
    return 'end';
  }

  async #readCommands() {
    const { slice, aborted } = await this.#source.read(this.#commandOffset);
    if (slice.byteLength === 0)
      throw new CoordinatorAppendError(ErrorCode.KAFKA_STORAGE_ERROR, 'the log is unreadable');
    const commands: { key: string; operation: JobOperation; offset: number; timestamp: number }[] = [];
    const record: LogVisitor['record'] = ({ key: bytes, value }, offset, timestamp, producer) => {
      const key = decoder.decode(bytes);
      const covers = ({ producerId, firstOffset, lastOffset }: AbortedTransaction): boolean =>
        producerId === producer?.producerId && firstOffset <= offset && offset <= lastOffset;
      if (!key.startsWith(COMMAND_KEY_PREFIX) || value === null || aborted.some(covers)) return;
      const operation = decodeJobOperation(value);
      if (operation?.type === 'add' || operation?.type === 'cancel')
        commands.push({ key, operation, offset, timestamp });
    };
    let nextOffset = this.#commandOffset;
    for (const buffer of slice.buffers)
      nextOffset = visitBatches(buffer, nextOffset, { record, marker: () => {} });
    for (const memory of slice.memory ?? []) memory.release();
    return { commands, nextOffset };
  }

  #append(changes: Map<string, string | null>, now: number): Promise<void> {
    changes.set(
      TABLE_KEY,
      JSON.stringify({ createdAt: this.#table.createdAt, commandOffset: this.#commandOffset }),
    );
    const records = Array.from(changes, ([key, json]) => ({
      key: Buffer.from(key),
      value: json === null ? null : Buffer.from(json),
    }));
    return new Promise((resolve, reject) => {
      const offset = this.#log.append(records, now, (error) =>
        error === undefined ? resolve() : reject(error),
      );
      // The batch has no commands, so it need not be read.
      if (offset === this.#commandOffset) this.#commandOffset += records.length;
    });
  }

  #isFull(fraction: number): boolean {
    this.#countMemory();
    return this.#memory.usedBytes >= this.#memory.maxBytes * fraction;
  }

  #countMemory(): void {
    const bytes = this.#state === 'closed' ? 0 : this.#table.bytes;
    this.#memory.usedBytes += bytes - this.#countedBytes;
    this.#countedBytes = bytes;
  }
}
