// Keeps a boundary from passing a migration before its copy is planned. The stream has no migration, so only
// the catalog can rule one out.
//
//     a Kafka transaction's last event ──> read the catalog's checksum ── as compared ──> a boundary
//                                                                      └─ another ──> compare the tables
//
// The read runs while the brokers store the events. A larger catalog is read and compared less often, and the
// commits in between are no boundaries.
//
// Invariants:
// - A read counts only if it includes every published transaction. PostgreSQL streams a transaction before it
//   is visible, and that one can have altered a table.
// - The position does not move between a read and its comparison, so constant DDL cannot prevent a boundary.

import type { SourceOffset } from '@moldau/connect/toolkit';
import { sleep } from '@moldau/primitives';
import type { CatalogVersion } from '../server/catalog-version.ts';
import type { SessionContext } from '../session-context.ts';

type Session = Pick<SessionContext, 'catalog' | 'clock' | 'migrations' | 'plan' | 'position' | 'signal'>;

/** Both keep the database's work at a small part of one core. */
const READ_MS_PER_TABLE = 0.25;
const COMPARISON_MS_PER_TABLE = 5;
const MIN_COMPARISON_MS = 250;
const MAX_COMPARISON_MS = 10_000;
/** The stream waits this long for a commit to become visible, once for each transaction. */
const MAX_WAIT_MS = 1000;
/** The position has this many of the latest transactions. The earlier ones become visible before them. */
const MAX_STORED_XIDS = 50;

export class MigrationGuard {
  readonly #session: Session;
  /** The streamed transactions that no read has included. */
  readonly #unseen = new Set<number>();
  #version: CatalogVersion;
  /** The checksum that was read before the last comparison. Undefined if that has failed. */
  #comparedText: string | undefined;
  /** The position at the last read that counts. */
  #readLsn = -1;
  #nextReadMs = -Infinity;
  #nextComparisonMs = -Infinity;
  #abandonedXid: number | undefined;

  /** @param version from before the session's first comparison */
  constructor(session: Session, version: CatalogVersion) {
    this.#session = session;
    this.#version = version;
    this.#comparedText = version.text;
  }

  /** True if the plan has every migration before the position. */
  get isClear(): boolean {
    return this.#isRead && this.isCompared;
  }

  /** False if the catalog or the stream has shown a change since the last comparison. */
  get isCompared(): boolean {
    const { migrations, plan } = this.#session;
    return this.#version.text === this.#comparedText && !migrations.hasObservations && !plan.hasRenames;
  }

  get isComparisonDue(): boolean {
    return this.#isRead && !this.isCompared && this.#session.clock.monotonic() >= this.#nextComparisonMs;
  }

  /** When `settle` or a comparison can next make progress, in monotonic time. */
  get dueAtMs(): number {
    return Math.max(this.#nextReadMs, this.isCompared ? -Infinity : this.#nextComparisonMs);
  }

  get #isRead(): boolean {
    return this.#session.position.lsn <= this.#readLsn;
  }

  /** Adds the transactions that an earlier session has published, and that are still not visible. */
  async restore(stored: SourceOffset | undefined): Promise<void> {
    const text = stored?.['moldau_unseen'];
    if (typeof text !== 'string') return;
    const published = new Set(text.split(',').map(Number));
    for (const xid of await this.#session.catalog.readOpenTransactions())
      if (published.has(xid)) this.#unseen.add(xid);
  }

  onBegin(xid: number): void {
    this.#unseen.add(xid);
  }

  /** Reads the checksum, unless the position has its read or the last one is too recent. */
  async read(): Promise<void> {
    if (!this.#isRead && this.#session.clock.monotonic() >= this.#nextReadMs) await this.readNow();
  }

  async readNow(): Promise<CatalogVersion> {
    const { catalog, clock, position } = this.#session;
    const startMs = clock.monotonic();
    const version = (this.#version = await catalog.readVersion());
    for (const xid of this.#unseen) if (version.visibility.includes(xid)) this.#unseen.delete(xid);
    if (this.#unseen.size === 0) this.#readLsn = position.lsn;
    this.#nextReadMs = startMs + Math.floor(version.tables * READ_MS_PER_TABLE);
    return version;
  }

  /** Like `read`, but waits for the published transactions. The next ones would be invisible again. */
  async settle(): Promise<void> {
    const { clock, signal } = this.#session;
    if (this.#isRead || clock.monotonic() < this.dueAtMs) return;
    const endMs = clock.monotonic() + MAX_WAIT_MS;
    for (let pauseMs = 1; ; pauseMs *= 2) {
      await this.readNow();
      const [xid] = this.#unseen;
      if (xid === undefined || signal.aborted) return;
      if (xid === this.#abandonedXid || clock.monotonic() >= endMs) {
        this.#abandonedXid = xid;
        this.#nextReadMs = Math.max(this.#nextReadMs, clock.monotonic() + MIN_COMPARISON_MS);
        return;
      }
      await sleep(clock, Math.max(pauseMs, this.#nextReadMs - clock.monotonic()), signal);
    }
  }

  /** @param compare returns whether it has read the tables and updated the plan */
  async compare(compare: () => Promise<boolean>): Promise<void> {
    const { text, tables } = this.#version;
    const isRequested = this.isComparisonDue;
    this.#comparedText = (await compare()) ? text : undefined;
    const pauseMs = Math.max(MIN_COMPARISON_MS, tables * COMPARISON_MS_PER_TABLE);
    if (isRequested)
      this.#nextComparisonMs = this.#session.clock.monotonic() + Math.min(pauseMs, MAX_COMPARISON_MS);
  }

  toOffset(): SourceOffset {
    return this.#unseen.size === 0 ? {} : { moldau_unseen: [...this.#unseen].slice(-MAX_STORED_XIDS).join() };
  }
}
