// One session of the PostgreSQL source, from the committed offsets until a failure or the stop.
//
// PostgreSQL and Kafka share no transaction, and each keeps a position. The order of the two updates matters:
//
//     Kafka commits the events up to LSN 500, with the position 500
//     the process crashes                          the slot is still at 400
//     the next session starts the stream at 500    nothing is lost or repeated
//
// In the other order, the slot would be at 500 and the topics at 400, and PostgreSQL could not send the
// changes in between again. All state therefore commits with the events, and the slot only follows. A failure
// ends the session, and the next one starts from Kafka as a new process would. There is no other recovery.
//
//     check the server ──> fence, claim ──> publication ──> slot ──> initial snapshot ──> stream
//
//     stream    messages ──> events ──> one Kafka transaction with the position ──> confirm it
//
// Invariants:
// - The slot learns only positions that Kafka has committed.
// - The slot and the publication are created only once Kafka accepts the source's transactions.
// - Memory is bounded by a few batches, whatever the size of a transaction or a table.

import { toUuid } from '@moldau/change-events';
import {
  allowsFallback,
  ConnectorFailure,
  errorMessage,
  RetriableError,
  type SourceContext,
  type SourceProgress,
  type SourceTable,
  type SourceTransaction,
  type SourceTransactions,
  type WrittenRecord,
} from '@moldau/connect/toolkit';
import { invariant } from '@moldau/primitives';
import { BoundaryTracker } from './boundary/boundary-tracker.ts';
import { LateValues } from './boundary/late-values.ts';
import { MigrationGuard } from './boundary/migration-guard.ts';
import { type CaptureConfig, qualify } from './capture-config.ts';
import { CatalogWatch } from './catalog-watch.ts';
import { ChangeProcessor } from './change-processor.ts';
import { ColumnFilter } from './column-filter.ts';
import { EventWriter } from './events/event-writer.ts';
import { TableFormat } from './events/table-format.ts';
import { NewOutboxes } from './outbox/new-outboxes.ts';
import type { OutboxSchemas } from './outbox/outbox-schemas.ts';
import { RejectedEvents } from './outbox/rejected-events.ts';
import type { CONFIG_DEF } from './postgres-source-configs.ts';
import { checkColumnFilter, findStartProblems, inspectDatabase } from './preflight.ts';
import { Migrations } from './repair/migrations.ts';
import { RepairRequests } from './repair/repair-requests.ts';
import { Repairs } from './repair/repairs.ts';
import { RepeatCheck } from './repair/repeat-check.ts';
import { rejectRecord, type SetAsideTables } from './repair/set-aside-tables.ts';
import { findSlotGap } from './repair/slot-gap.ts';
import { WrittenPartitions } from './repair/written-partitions.ts';
import type { CatalogVersion } from './server/catalog-version.ts';
import type { CurrentTable, Table } from './server/catalog.ts';
import { stateOf } from './server/connection.ts';
import type { Catalog, ChangeStream, Database, Replication } from './server/database.ts';
import type { PublicationState } from './server/publication.ts';
import type { ServerState, SlotState } from './server/server-state.ts';
import type { SourceIdentity } from './server/slot-claims.ts';
import type { DefinedTable } from './server/table-definitions.ts';
import { SlotMonitor } from './slot-monitor.ts';
import { SlotOwner } from './slot-owner.ts';
import { type SlotStart, slotStart } from './slot-start.ts';
import { IncrementalSnapshot } from './snapshot/incremental-snapshot.ts';
import { initialSnapshot } from './snapshot/initial-snapshot.ts';
import type { SessionContext } from './session-context.ts';
import { SnapshotPlan } from './snapshot/snapshot-plan.ts';
import { StoredStates } from './stored-states.ts';
import { StreamLoop } from './stream-loop.ts';
import { parseOffset } from './stream-position.ts';
import { choiceToOffset } from './table-choice.ts';
import { tableStates } from './table-states.ts';
import { type SlotUsage, WalRetention } from './wal-retention.ts';

/** How long a stopping source may finish its transaction. An aborted one is visible to `read_uncommitted`. */
const STOP_GRACE_MS = 5000;
/** The log has all of them. */
const MAX_TABLE_WARNINGS = 10;
const CLAIM_DENIED =
  'The source cannot record the takeover, so a former owner could use the slot. Grant EXECUTE on lo_create and lo_unlink.';

/** The state that outlives a session. */
export interface CaptureStatus {
  progress: SourceProgress | undefined;
  retainedBytes: number | undefined;
  missingLimit?: string | undefined;
  /** Returns what keeps a table from being captured, while the others continue. */
  findProblem: () => string | undefined;
  /** Returns how the topics can differ from the database. */
  findWarnings: () => readonly string[];
  findTables: () => readonly SourceTable[];
  readonly setAside: SetAsideTables;
  readonly outboxSchemas: OutboxSchemas;
  /** True until a session has started. */
  isFirstSession: boolean;
  /** The tables and the warnings that have been logged, and still apply. */
  tables: ReadonlySet<string>;
  warnings: ReadonlySet<string>;
}

export class CaptureSession {
  readonly #context: SourceContext<typeof CONFIG_DEF>;
  readonly #config: CaptureConfig;
  readonly #status: CaptureStatus;
  readonly #onProgress: () => void;
  readonly #database: Database;
  /** The warnings of the tables' formats, by table. */
  readonly #formatWarnings = new Map<number, string>();
  #catalog!: Catalog;
  #owner!: SlotOwner;
  #transactions!: SourceTransactions;
  #states!: StoredStates;
  #filter!: ColumnFilter;
  #written!: WrittenPartitions;
  #requests!: RepairRequests;
  #repeats!: RepeatCheck;
  #session!: SessionContext;
  #newOutboxes!: NewOutboxes;
  #guard!: MigrationGuard;
  #boundaries!: BoundaryTracker;
  #retention!: WalRetention;
  /** Undefined until `#start` has committed. */
  #monitor: SlotMonitor | undefined;
  #stream: ChangeStream | undefined;
  /** The rows of each pending table that have been copied, also by earlier sessions. */
  #copiedRows = new Map<number, number | undefined>();
  #committedLsn = 0;
  /** How far the slot may advance, as of the last commit. `#retention` can hold it back further. */
  #confirmableLsn = 0;
  #problems: readonly string[] = [];
  #tableWarnings: readonly string[] = [];
  #serverWarnings: readonly string[] = [];

  constructor(
    context: SourceContext<typeof CONFIG_DEF>,
    config: CaptureConfig,
    database: Database,
    status: CaptureStatus,
    onProgress: () => void,
  ) {
    this.#context = context;
    this.#config = config;
    this.#status = status;
    this.#onProgress = onProgress;
    this.#database = database;
  }

  /**
   * Resolves when the source has been stopped.
   *
   * @throws RetriableError or ConnectorFailure
   */
  async run(): Promise<void> {
    const { signal, clock } = this.#context;
    using cleanup = new DisposableStack();
    const database = cleanup.use(this.#database);
    const onStop = (): void => {
      this.#stream?.wake();
      const timer = clock.setTimer(this.#monitor === undefined ? 0 : STOP_GRACE_MS, () =>
        database[Symbol.dispose](),
      );
      cleanup.defer(() => timer.cancel());
    };
    signal.addEventListener('abort', onStop);
    cleanup.defer(() => signal.removeEventListener('abort', onStop));
    this.#catalog = await database.openCatalog();
    const version = await this.#catalog.readVersion();
    const { replication, start } = await this.#start(version);
    const monitor = (this.#monitor = cleanup.use(
      new SlotMonitor(
        { catalog: await database.openCatalog(), owner: this.#owner },
        clock,
        this.#status,
        (usage) => this.#findConfirmable(usage),
      ),
    ));
    const { plan } = this.#session;
    // Only the incremental snapshot can delete rows, so it copies all tables if one of them needs a repair.
    const needsOnlyCopies = plan.pending.length > 0 && plan.namesInRepair.length === 0;
    if (start.exportedSnapshot !== undefined && needsOnlyCopies)
      await initialSnapshot(this.#session, start.exportedSnapshot);
    if (signal.aborted) return;
    const { slot } = this.#config;
    const stream = (this.#stream = cleanup.use(replication.stream(start.position.lsn)));
    await stream.started;
    // Until now, another client could have used the slot.
    const gap = findSlotGap(slot, await this.#catalog.readSlot(), start);
    if (gap !== undefined) throw new RetriableError(gap.reason);
    monitor.watch(stream);
    this.#context.logger.info({ event: 'postgres.streaming', slot }, 'following the changes');
    await this.#follow(stream, new CatalogWatch(this.#session, this.#guard, version));
    await monitor.check();
  }

  /** Ends the session with a RetriableError instead, if the failure affects only one table. */
  setAside(error: unknown): never {
    throw this.#session === undefined ? error : this.#status.setAside.onFailure(error, this.#session);
  }

  async #start(
    version: CatalogVersion,
  ): Promise<{ readonly replication: Replication; readonly start: SlotStart }> {
    const config = this.#config;
    const status = this.#status;
    const { logger } = this.#context;
    const { server, publication, problems, ...found } = await inspectDatabase(this.#catalog, config);
    status.retainedBytes = found.slot?.retainedBytes;
    if (problems.length > 0) throw new ConnectorFailure(problems.join('\n'));
    this.#serverWarnings = found.warnings;
    const slot = await this.#fence(found.slot);
    this.#requests = new RepairRequests(this.#transactions, config.topicPrefix);
    const offset = this.#states.position;
    const stored = offset && parseOffset(offset);
    const obstacles = findStartProblems({ server, slot, publication }, config, offset);
    if (obstacles.length > 0) throw new ConnectorFailure(obstacles.join('\n'));
    // PostgreSQL decodes a change with the catalog of its time, so a new publication would not help the slot.
    const isSlotUsable = slot !== undefined && slot.invalidation === undefined;
    if (isSlotUsable && !publication.exists)
      throw new ConnectorFailure(
        `The slot ${config.slot} cannot be read, because the publication ${config.publication} does not exist. Correct "publication.name", or drop the slot and reset the offsets.`,
      );
    this.#filter = new ColumnFilter(config.columnRules, this.#states.get('excluded'));
    const unmatched = await checkColumnFilter(this.#catalog, config, this.#filter);
    if (unmatched.length > 0) throw new ConnectorFailure(unmatched.join('\n'));
    const extended = await this.#catalog.extendPublication(publication);
    // A new slot's snapshot must not be older than the definitions, or it could lack a migration.
    const definitions = await this.#catalog.readTableDefinitions(this.#filter, extended.captured);
    const replication = await this.#database.openReplication(await this.#identify());
    const storedPlan = stored && this.#loadPlan(publication);
    const hasKnownTables = storedPlan?.recognizes(publication) === true;
    const start = await slotStart({
      replication,
      config,
      logger,
      owner: this.#owner,
      server,
      slot,
      stored,
      hasKnownTables,
      amendOffset: (fields) => this.#transactions.run((tx) => this.#states.amendPosition(tx, fields)),
    });
    const plan = start.isFresh ? new SnapshotPlan(config, undefined) : storedPlan!;
    this.#session = this.#createSession(server, start, plan);
    this.#newOutboxes = new NewOutboxes(this.#session, {
      hasEventRouter: this.#transactions.hasEventRouter,
      stored: start.isFresh ? undefined : offset,
    });
    this.#guard = new MigrationGuard(this.#session, version);
    await this.#guard.restore(offset);
    this.#boundaries = new BoundaryTracker(this.#session, this.#guard, {
      ...start,
      hasRecords: (topic) => this.#written.findEnds(topic).size > 0,
      stored: offset,
      hasNewOwner: stored?.ownerEpoch !== this.#owner.epoch,
    });
    if (start.isNewCluster === true) {
      plan.onNewCluster(publication);
      this.#session.migrations.onNewCluster();
    }
    this.#copiedRows = new Map(plan.pending.map(({ oid, rows }) => [oid, rows]));
    await this.#applyPublication(extended, definitions);
    const { repairs, migrations, topics } = this.#session;
    if (status.isFirstSession && config.configs['snapshot.mode'] === 'always')
      plan.request((table) => !repairs.hasEvents(table));
    const extents = await topics.describe(repairs.topicNames);
    // The topics can differ from the tables in three ways: the slot has skipped changes, the offsets were
    // lost, or the topics had records before the first start.
    if (start.gap !== undefined) repairs.onGap(start.gap, start.isFresh);
    else if (stored === undefined && slot !== undefined)
      repairs.onMissingOffsets(extents, start.position.lsn, start.endLsn);
    else if (stored === undefined) repairs.onFirstStart(extents);
    if (plan.hasNewKeySchemas) repairs.repair(plan.tables, '"stable.key.schemas" has changed.');
    // Read the stored cluster id before `checkTopics` replaces it.
    const isSameCluster = repairs.clusterId === extents.clusterId;
    repairs.checkTopics(extents);
    await this.#checkEarlierCommits(start, { isInTransaction: stored?.partial !== undefined, isSameCluster });
    status.setAside.onSessionStart(this.#session);
    const confirmedLsn = (await this.#catalog.readSlot())?.confirmedLsn ?? start.position.lsn;
    this.#retention = new WalRetention(confirmedLsn);
    await this.#updateRetention();
    status.findTables = () => tableStates(this.#session, status.setAside);
    status.findWarnings = () =>
      repairs.warnings.concat(migrations.warnings, this.#retention.warning ?? [], this.#filter.warnings, [
        ...this.#formatWarnings.values(),
        ...this.#tableWarnings,
        ...this.#boundaries.warnings,
      ]);
    await this.#commit();
    status.isFirstSession = false;
    return { replication, start };
  }

  /** Ends the earlier instances of the source, also those of a former owner. Returns the idle slot. */
  async #fence(inspected: SlotState | undefined): Promise<SlotState | undefined> {
    const catalog = this.#catalog;
    const epoch = await this.#context.ownerEpoch();
    this.#owner = new SlotOwner(this.#config, epoch);
    const isOwned = (await this.#owner.checkClaim(catalog)) === 'owned';
    // Fencing now would interrupt a source that is working.
    if (isOwned) this.#requireIdle(inspected);
    this.#transactions = await this.#context.transactions();
    this.#states = await StoredStates.open(this.#transactions, this.#config.topicPrefix);
    if ((await this.#context.ownerEpoch()) !== epoch) throw new RetriableError('The cluster has taken over.');
    if (isOwned) return inspected;
    // A source without offsets was restored to before its start, or has the slot name of another by mistake.
    if (this.#states.position === undefined && !(await catalog.hasClient(await this.#identify())))
      this.#requireIdle(inspected);
    if (!(await catalog.addClaim(epoch!))) this.#serverWarnings = [...this.#serverWarnings, CLAIM_DENIED];
    await this.#owner.checkClaim(catalog);
    await catalog.evictClient();
    const slot = await catalog.readSlot();
    this.#requireIdle(slot);
    return slot;
  }

  async #identify(): Promise<SourceIdentity> {
    const { clusterId } = await this.#transactions.topics.describe([]);
    return { clusterId: clusterId ?? '', connector: this.#context.name };
  }

  #requireIdle(slot: SlotState | undefined): void {
    if (typeof slot?.activePid !== 'number') return;
    throw new RetriableError(
      `The slot ${this.#config.slot} is in use by the PostgreSQL process ${slot.activePid}. If this lasts, ` +
        'stop that client, such as the worker of a former owner, or give this source another slot.name.',
    );
  }

  /** A failover of the brokers can have kept only a part of a transaction: its records, or its offsets. */
  async #checkEarlierCommits(
    { position, endLsn }: SlotStart,
    {
      isInTransaction,
      isSameCluster,
    }: { readonly isInTransaction: boolean; readonly isSameCluster: boolean },
  ): Promise<void> {
    const { repairs, topics, clock } = this.#session;
    const states = this.#states;
    const stored = { recent: states.position?.['moldau_partitions'], all: states.getPages('partitions') };
    this.#written = new WrittenPartitions(topics, stored);
    const { producerId, lastFailoverMs } = this.#transactions;
    const startLsn = position.lsn;
    this.#repeats = new RepeatCheck({
      topics,
      stored: states.position,
      producerId,
      lastFailoverMs,
      isSameCluster,
      nowMs: clock.now(),
      startLsn,
      endLsn,
    });
    // A transaction that was published in part commits after the position.
    const toLsn = isInTransaction ? endLsn : startLsn;
    const phase = this.#repeats.canHaveFailedOver ? 'recovering' : 'restarting';
    repairs.onLosses(await this.#written.findLosses(phase), toLsn);
    repairs.onMismatchedStates(states.findMismatched(), toLsn, { fromLsn: startLsn, toLsn: endLsn });
  }

  /** Notes the transaction's last record in each partition, and reports the events that it can repeat. */
  async #noteWritten(records: readonly WrittenRecord[]): Promise<void> {
    const { position, plan, repairs } = this.#session;
    for (const record of records) {
      const { topic } = record;
      const hasEvents = repairs.canHaveEvents(topic);
      const repeated = hasEvents && (await this.#repeats.check(topic, () => this.#written.findEnds(topic)));
      if (repeated) repairs.report.onRepeats(repeated);
      this.#written.add(record, position, hasEvents);
    }
    if (plan.next === undefined) this.#repeats.reach(position.lsn);
  }

  async #updateRetention(): Promise<void> {
    this.#retention.update(await this.#transactions.findRecoveryPoint());
  }

  #findConfirmable(usage: SlotUsage): number {
    const { clock, logger } = this.#context;
    const earlier = this.#retention.warning;
    const lsn = this.#retention.advance(this.#confirmableLsn, clock.monotonic(), usage);
    invariant(lsn <= this.#committedLsn, 'the slot would learn a position that Kafka has not committed');
    const reason = this.#retention.warning;
    if (reason !== undefined && reason !== earlier)
      logger.warn({ event: 'postgres.wal_released', reason }, 'backup is too far behind');
    return lsn;
  }

  /** An offset of Debezium has no plan. */
  #loadPlan(publication: PublicationState): SnapshotPlan {
    const snapshots = this.#states.get('snapshots');
    const plan = new SnapshotPlan(this.#config, snapshots && { ...snapshots, ...this.#states.get('tables') });
    if (snapshots === undefined) plan.adopt(publication);
    return plan;
  }

  #createSession(
    { database, moneyScale }: ServerState,
    { position, isFresh }: SlotStart,
    plan: SnapshotPlan,
  ): SessionContext {
    const { clock, random, logger, signal } = this.#context;
    const config = this.#config;
    const options = {
      config,
      formats: { ...config.configs, moneyScale },
      filter: this.#filter,
      hasStableKeys: plan.hasStableKeys,
      canResend: (table: Table) => this.#session.repairs.canResend(table),
      hasEvents: (table: Table) => this.#session.repairs.hasEvents(table),
      hidesFields: this.#transactions.hidesFields,
      onDiscarded: (reason: string) =>
        logger.warn(
          { event: 'postgres.value_discarded', reason },
          'values that cannot be converted become null',
        ),
    };
    const { topics } = this.#transactions;
    const repairs = new Repairs({ config, plan, topics, clock, logger }, this.#states.get('repairs'));
    return {
      config,
      clock,
      logger,
      signal,
      database: this.#database,
      catalog: this.#catalog,
      plan,
      repairs,
      migrations: new Migrations(
        { config, plan, topics, logger },
        isFresh ? [] : this.#states.getPages('definitions'),
      ),
      topics,
      position,
      lateValues: new LateValues({ catalog: this.#catalog, plan, position }),
      events: new EventWriter(
        config,
        database,
        toUuid(random.bytes(16)),
        new RejectedEvents(config, repairs.report, logger, this.#transactions),
        repairs.keyVersions,
        this.#transactions.hasEventRouter,
      ),
      createFormat: (table) => {
        repairs.layOutTopic(table);
        const format = new TableFormat(table, options);
        if (format.warning === undefined) this.#formatWarnings.delete(table.oid);
        else this.#formatWarnings.set(table.oid, format.warning);
        return format;
      },
      sendsSingly: () => this.#transactions.sendsSingly(),
      commit: (sendMore) => this.#commit(sendMore),
      onCopied: (table, rows, isLast) => this.#reportCopy(table, rows, isLast),
    };
  }

  #reportCopy(table: CurrentTable, rows: number, isLast: boolean): void {
    const status = this.#status;
    const subject = qualify(table);
    const done = (this.#copiedRows.get(table.oid) ?? 0) + rows;
    if (isLast) this.#copiedRows.delete(table.oid);
    else this.#copiedRows.set(table.oid, done);
    status.progress = isLast
      ? undefined
      : { subject, done, total: table.estimatedRows > done ? table.estimatedRows : undefined };
    if (isLast)
      this.#context.logger.info(
        { event: 'postgres.table_copied', table: subject, rows: done },
        'table was copied',
      );
  }

  async #applyPublication(
    publication: PublicationState,
    definitions: readonly DefinedTable[],
  ): Promise<void> {
    const status = this.#status;
    const { logger } = this.#context;
    const config = this.#config;
    const { plan, repairs } = this.#session;
    const earlier = new Set(plan.names);
    await this.#newOutboxes.update(publication);
    const replaced = plan.update(publication, (table) => repairs.hasEvents(table));
    this.#boundaries.newestOid = publication.newestOid;
    repairs.onUnstreamed(this.#session.migrations.update(definitions, replaced));
    for (const table of earlier.difference(new Set(plan.names))) repairs.onReleased(table);
    const tables = new Map(
      publication.captured.flatMap((table) =>
        config.roleOf(table) === 'data' ? [[qualify(table), table] as const] : [],
      ),
    );
    for (const [name, table] of tables) {
      if (status.tables.has(name)) continue;
      repairs.layOutTopic(table);
      await this.#transactions.createTopic(config.topicOf(table)).catch((error: unknown) => {
        // The table's first record is denied too, which sets only that table aside.
        if (!allowsFallback(error)) throw error;
      });
      logger.info(
        { event: 'postgres.table_captured', table: name, topic: config.topicOf(table) },
        'capturing a table',
      );
    }
    status.tables = new Set(tables.keys());
    this.#problems = publication.problems;
    this.#tableWarnings = publication.tableWarnings.slice(0, MAX_TABLE_WARNINGS);
    const warnings = new Set([
      ...this.#serverWarnings,
      ...this.#filter.warnings,
      ...this.#formatWarnings.values(),
      ...publication.warnings,
      ...repairs.topicWarnings,
      ...this.#session.migrations.omissions,
      ...publication.unmatched.map(({ message }) => message),
      ...this.#problems,
    ]);
    for (const reason of warnings.difference(status.warnings))
      logger.warn({ event: 'postgres.check_failed', reason }, 'the database needs attention');
    status.warnings = warnings;
  }

  async #follow(stream: ChangeStream, watch: CatalogWatch): Promise<void> {
    const { position, plan, repairs, migrations } = this.#session;
    using snapshot = new IncrementalSnapshot(this.#session);
    const { outboxSchemas, setAside } = this.#status;
    outboxSchemas.startSession(this.#transactions);
    await using processor = new ChangeProcessor(this.#session, snapshot, {
      schemas: outboxSchemas,
      newTables: this.#newOutboxes,
    });
    this.#status.findProblem = () => this.#problems[0] ?? snapshot.problem;
    this.#status.findTables = () => tableStates(this.#session, setAside, (oid) => snapshot.isCopying(oid));
    const loop = new StreamLoop(this.#session, {
      stream,
      processor,
      snapshot,
      boundaries: this.#boundaries,
      maintain: () => this.#maintain(watch),
      needsMaintenance: async () =>
        this.#requests.hasNew || (await watch.hasChanged()) || (await watch.isAwaited(this.#committedLsn)),
      hasChangedState: () =>
        [plan, repairs, migrations, this.#written, this.#boundaries].some(({ isChanged }) => isChanged),
      canSlotAdvance: () => position.lsn > this.#confirmableLsn,
    });
    await loop.run();
  }

  /** Commits the collected events, those that `sendMore` sends, and the position after them. */
  async #commit(sendMore?: (tx: SourceTransaction) => Promise<void>): Promise<void> {
    const { events, position, plan, repairs } = this.#session;
    this.#confirmableLsn = await this.#transactions.run(async (plain) => {
      const tx: SourceTransaction = { ...plain, send: (records) => plain.send(records, rejectRecord) };
      await tx.send(events.drain());
      await sendMore?.(tx);
      const [written] = await Promise.all([tx.flush(), this.#boundaries.prepare()]);
      await this.#noteWritten(written);
      const repeats = this.#repeats.toOffset(this.#transactions.producerId, this.#context.clock.now());
      const { recent, all } = this.#written.toOffsets();
      this.#states.store(
        tx,
        {
          ...position.toOffset(),
          ...this.#newOutboxes.toOffset(),
          ...repeats,
          ...choiceToOffset(this.#config),
          ...this.#boundaries.toOffset(),
          ...(this.#owner.epoch !== undefined && { moldau_owner_epoch: this.#owner.epoch }),
          moldau_partitions: recent,
        },
        {
          ...plan.toOffsets(),
          ...repairs.toOffsets(),
          ...this.#session.migrations.toOffsets(),
          partitions: all,
          excluded: this.#filter.toOffset(),
        },
      );
      invariant(!plan.isChanged, 'the position is stored without the plan that belongs to it');
      this.#requests.acknowledge(tx);
      const { confirmableLsn } = this.#newOutboxes;
      invariant(events.records.length === 0, 'the position is ahead of the events that were sent');
      invariant(confirmableLsn <= position.lsn, 'the slot would be ahead of the position');
      return confirmableLsn;
    });
    this.#committedLsn = position.lsn;
    // The commit at the start of a session does not show that the stream works.
    if (this.#monitor !== undefined) this.#onProgress();
  }

  /** Checks the offsets and the topics, and adds the tables that can be captured since the last check. */
  async #maintain(watch: CatalogWatch): Promise<void> {
    const { position, repairs, topics } = this.#session;
    await this.#updateRetention();
    this.#onProgress();
    if (watch.beginCheck() || this.#problems.length > 0)
      await this.#guard.compare(() => this.#checkCatalog());
    await this.#newOutboxes.catchUp();
    repairs.checkTopics(await topics.describe(repairs.topicNames));
    repairs.onLosses(await this.#written.findLosses('running'), position.lsn);
    this.#requests.apply(this.#session.plan);
    this.#status.setAside.check(this.#session.plan);
  }

  async #checkCatalog(): Promise<boolean> {
    try {
      const publication = await this.#catalog.inspectPublication();
      if (!publication.exists)
        throw new RetriableError(`The publication ${this.#config.publication} has been dropped.`);
      const extended = await this.#catalog.extendPublication(publication);
      const definitions = await this.#catalog.readTableDefinitions(this.#filter, extended.captured);
      await this.#applyPublication(extended, definitions);
      return true;
    } catch (error) {
      // A table can be dropped while the catalog is read.
      if (stateOf(error) === undefined) throw error;
      this.#problems = [errorMessage(error)];
      return false;
    }
  }
}
