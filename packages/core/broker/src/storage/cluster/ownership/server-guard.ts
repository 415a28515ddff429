// Checks each PostgreSQL server that a broker process uses, and keeps the database's record of it current.
// judge-server.ts makes the decisions, and this module does their I/O. Every process runs one ServerGuard,
// with or without a bucket.
//
//   start   refuses a copy, and judges a promotion that happened while no broker was running
//   admit   runs before the first statement on a new server instance (server-gate.ts), with this broker's
//           testimony
//   poll    records the standbys, and learns which partitions are in doubt
//
// Invariants:
// - The logs know the partitions in doubt before any of their statements reaches a new instance.
// - On a server that can lack commits of this process, the logs discard their state in memory first.
// - If the process must stop using the database, it stores a block or a doubt before it exits.
import { isDeepStrictEqual } from 'node:util';
import { sleep } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';
import type { StorageLogger } from '../../partition-log.ts';
import { DatabaseError } from '../../postgres/database.ts';
import type { Admission } from '../../postgres/server-gate.ts';
import {
  acceptWitness,
  findCopy,
  isOpen,
  isPromoted,
  isRelocated,
  judgeServer,
  lacksSynchronousStandby,
  type Testimony,
} from './judge-server.ts';
import { OwnershipError, type OwnershipErrorCode } from './ownership-error.ts';
import {
  type BlockReason,
  highestEnds,
  type LogEnd,
  type Observation,
  type OwnershipTables,
  type PartitionKey,
  type Verdict,
} from './ownership-tables.ts';

const POLLS_PER_LEASE = 6;
const BLOCK_ATTEMPTS = 5;

/** Safety checks that a simulation can disable, to prove that its checker detects the resulting data loss. */
export interface DisabledServerGuards {
  /** If true, a logical copy passes for its original. */
  readonly databaseIdentity?: boolean;
  /** If true, a broker does not compare a new server with the offsets that it has acknowledged. */
  readonly acknowledged?: boolean;
  /** If true, partitions in doubt are served. */
  readonly doubts?: boolean;
}

export interface ServerGuardOptions {
  readonly tables: OwnershipTables;
  /** The name of the database, for messages. */
  readonly databaseName: string;
  /** The hosts and ports of its URL. Without them, a copy at another address passes for a restart. */
  readonly address?: string;
  readonly clock: Clock;
  readonly logger?: StorageLogger | undefined;
  readonly leaseMs: number;
  /** `moldau.cluster.replicated.storage`. */
  readonly isStorageReplicated: boolean;
  /** Called at most once, when a running process must stop using the database. It must then exit. */
  readonly onFatal: (reason: Error) => void;
  readonly disabled?: DisabledServerGuards | undefined;
}

/** The view of a running broker that the guard needs. */
export interface GuardedBroker {
  session(): { readonly id: string; readonly renewals: number };
  /** The committed end offsets of the partitions that this process leads. */
  acknowledged(): readonly LogEnd[];
  /** Closes all logs, drops everything that was read from the database, and opens the logs again. */
  reopenLogs(): void;
  /** Takes these partitions offline, and brings all others back. */
  setDoubts(partitions: readonly PartitionKey[]): void;
}

/** A connection to a server instance that this process has not used yet. */
export interface NewInstance extends Admission {
  readonly tables: OwnershipTables;
  /** Resolves to false if the server lacks a metadata change that this process has seen. */
  hasMetadata(): Promise<boolean>;
}

export class ServerGuard {
  readonly #options: ServerGuardOptions;
  #broker: GuardedBroker | undefined;
  /** The latest observation of an admitted server. */
  #seen: Observation | undefined;
  /** When the last successful poll began, and when the first one after it failed, in monotonic time. */
  #contactMs = -Infinity;
  #failedMs: number | undefined;
  #sawFormerEnd = false;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(options: ServerGuardOptions) {
    this.#options = options;
  }

  /** Identifies the last takeover, or 0 if there was none. Valid after `start()`. */
  get takeover(): number {
    return this.#seen!.takeover;
  }

  /** True if a failover of the current server can lose acknowledged records. Valid after `start()`. */
  get lacksSynchronousStandby(): boolean {
    return lacksSynchronousStandby(this.#seen!);
  }

  /**
   * Checks the server at startup, and returns its instance.
   * @param isMember true if the data directory has been in the cluster. It then checks its own last commits.
   * @throws OwnershipError or DatabaseError
   */
  async start(isMember = false): Promise<string> {
    const { tables, clock, isStorageReplicated, address } = this.#options;
    this.#contactMs = clock.monotonic();
    const seen = await tables.observe(isStorageReplicated);
    const isUnsuspected = seen.blocked === null && findCopy(seen) === undefined;
    // A member can still show that the server is the original, so this is not stored.
    if (isUnsuspected && !isMember && address !== undefined && isRelocated(seen, address))
      throw this.#error('relocated');
    await this.#judge(tables, seen);
    return this.#seen!.server.instance;
  }

  /**
   * Like `start`, but requires a copy, and blocks it. Afterwards, only read-only brokers can start on it.
   * @throws OwnershipError `owner` or `takeover`, or DatabaseError
   */
  async startReadOnly(): Promise<void> {
    const { tables, isStorageReplicated } = this.#options;
    const seen = await tables.observe(isStorageReplicated);
    const { record, server, blocked } = seen;
    if (blocked === 'takeover') throw this.#error(blocked);
    if (blocked === null && record?.database === server.database && record.instance === server.instance)
      throw this.#error('owner');
    await tables.block(seen, 'read-only', []);
    this.#seen = seen;
  }

  /** Starts polling. Call it before the broker opens a log. */
  watch(broker: GuardedBroker): void {
    this.#broker = broker;
    this.#publishDoubts();
    this.#schedulePoll();
  }

  /**
   * Checks a new server instance. Resolves once the process may use it.
   * @throws DatabaseError, or OwnershipError after calling `onFatal`
   */
  async admit(instance: NewInstance): Promise<void> {
    const { clock, leaseMs, databaseName, isStorageReplicated } = this.#options;
    const { tables } = instance;
    const former = this.#seen!;
    const found = await tables.observe(isStorageReplicated);
    if (
      found.server.database === former.server.database &&
      (found.timeline ?? Infinity) < (former.timeline ?? 0)
    )
      throw new DatabaseError(
        'UNAVAILABLE',
        `A former primary of PostgreSQL ${databaseName} is running again, on timeline ${found.timeline} ` +
          `instead of ${former.timeline}. Stop it, or make it a standby.`,
      );
    const isClosed = instance.leaveFormer();
    // A process that has paused finds its connections closed too, but does not know since when.
    this.#failedMs ??= clock.monotonic();
    this.#sawFormerEnd = isClosed && this.#failedMs - this.#contactMs < leaseMs / 2;
    try {
      this.#throwIfSuperseded(found);
      const isAhead = !(await instance.hasMetadata());
      const { record, renewal } = await this.#judge(tables, found, { isAhead });
      // The image of the metadata cannot be rolled back.
      if (isAhead) throw this.#error('metadata-lost');
      if (renewal === undefined && record.doubt?.instance !== record.instance) return;
      this.#broker?.reopenLogs();
      instance.rejectWaiting();
    } catch (error) {
      this.#stopIfFatal(error);
      throw error;
    }
  }

  /**
   * Call this at startup if the database lacks commits that the data directory has recorded. Resolves to true
   * if a doubt covers them, because the directory's last session is one of its witnesses.
   * @throws DatabaseError
   */
  async coversLoss(session: string): Promise<boolean> {
    const { tables, logger, isStorageReplicated } = this.#options;
    const testimony = { session, renewals: 0, acknowledged: [], stored: new Map(), sawFormerEnd: false };
    for (;;) {
      const seen = await tables.observe(isStorageReplicated);
      if (seen.blocked !== null || !seen.record?.doubt?.witnesses.includes(session)) return false;
      if (await tables.applyVerdict(seen, judgeServer(seen, { ...testimony, isAhead: true }))) break;
    }
    logger?.error?.({ event: 'postgres.commits_lost' }, 'PostgreSQL lacks commits that this broker had seen');
    this.#seen = await tables.observe(isStorageReplicated);
    return true;
  }

  /**
   * Call this at startup if the database has the last lease renewal that the data directory has recorded.
   * @throws DatabaseError
   */
  async confirmRenewal(session: string): Promise<void> {
    const { tables, isStorageReplicated } = this.#options;
    for (;;) {
      const seen = this.#seen!;
      const { doubt } = seen.record ?? {};
      if (seen.blocked !== null || doubt?.needsWitness !== true || !doubt.witnesses.includes(session)) return;
      await tables.applyVerdict(seen, acceptWitness(seen));
      const next = await tables.observe(isStorageReplicated);
      // The caller's comparison says nothing about another server.
      if (next.server.instance !== seen.server.instance) return;
      this.#seen = next;
    }
  }

  /** Blocks the database. Call this when it has lost commits that no doubt covers. Never rejects. */
  async reportLoss(): Promise<void> {
    const { tables, clock, leaseMs, logger } = this.#options;
    for (let attempt = 1; !this.#stopped; attempt++) {
      try {
        const state = await tables.read();
        // Do not block again after a takeover, because the operator has already accepted this loss.
        if (state.takeover === this.takeover) await this.#block(tables, state, 'lost');
        return;
      } catch (error) {
        if (attempt === BLOCK_ATTEMPTS)
          return logger?.error?.(
            { event: 'ownership.loss_not_recorded', err: error },
            'data loss could not be recorded in the database',
          );
      }
      await sleep(clock, leaseMs / POLLS_PER_LEASE);
    }
  }

  close(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  #schedulePoll(): void {
    const { clock, leaseMs } = this.#options;
    if (!this.#stopped) this.#timer = clock.setTimer(leaseMs / POLLS_PER_LEASE, () => void this.#poll());
  }

  async #poll(): Promise<void> {
    const { clock, tables, isStorageReplicated } = this.#options;
    const startedMs = clock.monotonic();
    try {
      const seen = await tables.observe(isStorageReplicated);
      this.#contactMs = startedMs;
      this.#failedMs = undefined;
      await this.#judge(tables, seen);
    } catch (error) {
      // The lease renewal already logs outages.
      if (!(error instanceof DatabaseError || error instanceof OwnershipError)) throw error;
      this.#failedMs ??= clock.monotonic();
      this.#stopIfFatal(error);
    }
    this.#schedulePoll();
  }

  /**
   * Judges the server, stores the verdict and notifies the logs of the result.
   * @param admission present for the first contact of a running process with a new instance
   */
  async #judge(
    tables: OwnershipTables,
    first: Observation,
    admission?: Pick<Testimony, 'isAhead'>,
  ): Promise<Verdict> {
    const isAdmission = admission !== undefined;
    const observe = (): Promise<Observation> => tables.observe(this.#options.isStorageReplicated);
    let seen = first;
    if (isPromoted(seen) && findCopy(seen) !== 'copy') {
      // With strictly synchronous replication, this returns once a standby follows the promoted server.
      await tables.awaitReplication();
      seen = await observe();
    }
    for (; ; seen = await observe()) {
      await this.#throwIfUnusable(tables, seen, isAdmission);
      const { doubt } = seen.record ?? {};
      const isWitness = isOpen(doubt) && doubt!.witnesses.includes(this.#broker?.session().id ?? '');
      const testimony =
        isAdmission || isWitness ? await this.#testify(tables, admission?.isAhead) : undefined;
      const verdict = this.#addAddress(seen, judgeServer(seen, testimony));
      // A restarted server may not accept writes, which must not keep the process from reading.
      const canWait = isAdmission && !isPromoted(seen);
      if (verdict.renewal !== undefined || !(canWait || isDeepStrictEqual(seen.record, verdict.record))) {
        if (!(await tables.applyVerdict(seen, verdict))) continue;
        this.#logVerdict(seen, verdict);
        seen = await observe();
      }
      this.#seen = seen;
      this.#publishDoubts();
      return verdict;
    }
  }

  /** Brokers can have different URLs, so a running one does not replace the address of the same instance. */
  #addAddress({ record, server }: Observation, verdict: Verdict): Verdict {
    const isKept = this.#seen !== undefined && record?.instance === server.instance;
    const address = (isKept ? record.address : undefined) ?? this.#options.address;
    return address === undefined ? verdict : { ...verdict, record: { ...verdict.record, address } };
  }

  async #throwIfUnusable(tables: OwnershipTables, seen: Observation, isSurvivor: boolean): Promise<void> {
    this.#throwIfSuperseded(seen);
    const copy = this.#options.disabled?.databaseIdentity ? undefined : findCopy(seen, isSurvivor);
    const reason = seen.blocked ?? copy;
    // A standby that follows later can still show that the server is no backup, so that is not stored.
    if (reason === 'recovered') throw this.#error(reason);
    if (reason !== undefined) throw await this.#block(tables, seen, reason);
  }

  async #testify(tables: OwnershipTables, isAhead = false): Promise<Testimony | undefined> {
    if (this.#broker === undefined) return undefined;
    const { id: session, renewals } = this.#broker.session();
    const acknowledged = this.#options.disabled?.acknowledged ? [] : this.#broker.acknowledged();
    const stored = highestEnds(await tables.logEnds(true));
    return { session, renewals, acknowledged, stored, sawFormerEnd: this.#sawFormerEnd, isAhead };
  }

  #logVerdict(seen: Observation, { record, doubtsAll, lost }: Verdict): void {
    const { logger } = this.#options;
    const { timeline } = record;
    if (doubtsAll)
      logger?.warn(
        { event: 'postgres.promotion_unproven', timeline, standbys: seen.record?.standbys },
        'PostgreSQL may lack commits, checking which partitions are complete',
      );
    else if (isPromoted(seen))
      logger?.info?.({ event: 'postgres.promoted', timeline }, 'promoted PostgreSQL server has all commits');
    for (const { topic, partition, endOffset } of lost)
      logger?.error?.(
        { event: 'postgres.records_lost', topic, partition, acknowledgedEndOffset: endOffset },
        'PostgreSQL lacks acknowledged records',
      );
  }

  #publishDoubts(): void {
    if (!this.#options.disabled?.doubts) this.#broker?.setDoubts(this.#seen!.doubts);
  }

  #throwIfSuperseded({ takeover }: Observation): void {
    if (takeover > (this.#seen?.takeover ?? Infinity)) throw this.#error('superseded');
  }

  async #block(
    tables: OwnershipTables,
    seen: Pick<Observation, 'takeover' | 'server'>,
    reason: BlockReason,
  ): Promise<OwnershipError> {
    await tables.block(seen, reason, this.#broker?.acknowledged() ?? []);
    return this.#error(reason);
  }

  #stopIfFatal(error: unknown): void {
    if (this.#stopped || !(error instanceof OwnershipError)) return;
    this.close();
    this.#options.onFatal(error);
  }

  #error(code: OwnershipErrorCode): OwnershipError {
    return new OwnershipError(code, this.#options.databaseName);
  }
}
