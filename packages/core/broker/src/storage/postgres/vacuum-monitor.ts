// Tracks the oldest snapshot that prevents PostgreSQL from vacuuming the cluster's tables, and reclaims the
// journal's space after a long one.
//
// An unprivileged role sees the transaction IDs of other roles, but not their start times, and a slot has no
// start time. The monitor therefore remembers when it first saw each transaction ID.
//
// Invariant: the reported age is a lower bound. It is at most the uptime of this process.
import type { Clock, Timer } from '@moldau/runtime';
import type { OldestSnapshot } from '../../instrumentation/health/health-report.ts';
import type { Logger } from '../../instrumentation/logger.ts';
import type { BrokerCollection } from '../../instrumentation/metrics/catalog.ts';
import { type Database, DatabaseError, type Statement } from './database.ts';
import { markJournalBloated, reclaimJournalSpace } from './journal-space.ts';

const POLL_MS = 30_000;
/** After a shorter snapshot, the journal is hardly larger than between two runs of autovacuum. */
const BLOAT_AGE_MS = 180_000;
const MAX_SAMPLES = 4096;

/**
 * A transaction that has written counts in any database, because it holds back every new snapshot. For the
 * same reason, it is named before the snapshots of the same age. VACUUM holds nothing back.
 *
 * The gid of a prepared transaction is not reported, because any role of the server can put any text in it.
 */
const OLDEST_SNAPSHOT: Statement = {
  name: 'oldest_snapshot',
  text: `
    with holders (xid, rank, kind, name) as (
      select backend_xid, 0, 'session', pid::text from pg_stat_activity
      union all
      select transaction, 0, 'prepared_transaction', transaction::text from pg_prepared_xacts
      union all
      select xmin, 1, 'slot', slot_name::text from pg_replication_slots
      union all
      select backend_xmin, 1, case when datid is null then 'standby' else 'session' end, pid::text
      from pg_stat_activity
      where (datid is null or datname = current_database()) and pid not in (select pid from pg_stat_progress_vacuum)
    )
    select xid::text::bigint as xid, kind, name, txid_snapshot_xmax(txid_current_snapshot()) as "nextXid",
      pg_total_relation_size('journal_0') + pg_total_relation_size('journal_1') as "journalBytes"
    from holders where xid is not null
    order by age(xid) desc, rank limit 1`,
};

interface OldestSnapshotRow extends Omit<OldestSnapshot, 'ageMs'> {
  /** The low 32 bits of the oldest transaction ID that is still needed. */
  readonly xid: number;
  readonly nextXid: number;
}

export interface VacuumMonitorOptions {
  readonly database: Database;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class VacuumMonitor {
  readonly #options: VacuumMonitorOptions;
  /** The polls since the oldest snapshot was taken, in order. */
  #samples: { readonly nextXid: number; readonly atMs: number }[] = [];
  #timer: Timer;
  #closed = false;
  /** The result of the last successful poll. */
  oldest: OldestSnapshot | undefined;

  constructor(options: VacuumMonitorOptions) {
    this.#options = options;
    this.#timer = options.clock.setTimer(0, () => void this.#run());
  }

  /**
   * Updates `oldest`.
   * @throws DatabaseError
   */
  async poll(): Promise<OldestSnapshot> {
    const { database, clock } = this.#options;
    // There is always a row, because the statement has a snapshot itself.
    const [row] = await database.query<OldestSnapshotRow>(OLDEST_SNAPSHOT);
    const { xid, nextXid, ...holder } = row!;
    const oldestXid = nextXid - ((nextXid - xid) | 0);
    const atMs = clock.monotonic();
    this.#samples = [...this.#samples, { nextXid, atMs }].filter(
      (sample) => sample.nextXid > oldestXid && sample.nextXid <= nextXid,
    );
    if (this.#samples.length > MAX_SAMPLES) this.#samples = this.#samples.filter((_, i) => i % 2 === 0);
    this.oldest = { ...holder, ageMs: atMs - (this.#samples[0]?.atMs ?? atMs) };
    return this.oldest;
  }

  collect(out: BrokerCollection): void {
    if (this.oldest === undefined) return;
    out.set('moldau_postgres_oldest_snapshot_age_seconds', this.oldest.ageMs / 1000);
    out.set('moldau_postgres_journal_bytes', this.oldest.journalBytes);
  }

  close(): void {
    this.#closed = true;
    this.#timer.cancel();
  }

  async #run(): Promise<void> {
    const { database, clock, logger } = this.#options;
    try {
      // The first poll cannot tell the age.
      const isFirst = this.oldest === undefined;
      const { ageMs } = await this.poll();
      if (ageMs >= BLOAT_AGE_MS) await markJournalBloated(database);
      else if (ageMs === 0 && !isFirst) await reclaimJournalSpace(database);
    } catch (error) {
      if (!(error instanceof DatabaseError)) throw error;
      // The lease renewal already logs outages.
      if (error.code === 'NON_RETRIABLE')
        logger.warn(
          { event: 'postgres.vacuum_failed', err: error },
          'managing the space of the journal failed',
        );
    }
    if (!this.#closed) this.#timer = clock.setTimer(POLL_MS, () => void this.#run());
  }
}
