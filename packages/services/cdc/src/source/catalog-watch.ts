// Notices a migration, a new table or a waiting `moldau cdc verify` before the next periodic check of the
// tables. The stream has none of them, but each advances its position.
//
// The watch only saves time, because the periodic check finds whatever it misses, and `MigrationGuard`
// protects the boundaries. Only without writes does every second check skip the catalog. A series of
// statements causes one check, after the catalog has stopped changing. A larger catalog is read less often or
// never.

import type { MigrationGuard } from './boundary/migration-guard.ts';
import type { CatalogVersion } from './server/catalog-version.ts';
import type { SessionContext } from './session-context.ts';
import { MAINTENANCE_INTERVAL_MS } from './stream-loop.ts';

/** An idle stream wakes the source once per second. Each of those times must count. */
const MIN_INTERVAL_MS = 900;
/** Any user of the database can pose as a verifier, and each check reads all tables. */
const MIN_VERIFIER_INTERVAL_MS = 250;
const INTERVAL_MS_PER_TABLE = 5;

type Guard = Pick<MigrationGuard, 'isCompared' | 'readNow'>;

export class CatalogWatch {
  readonly #context: SessionContext;
  readonly #guard: Guard;
  #version: CatalogVersion;
  #read: { readonly lsn: number; readonly atMs: number; readonly isSettled: boolean };
  /** The position at the last check, unless that has skipped the catalog. */
  #checkedLsn: number | undefined;
  #verifier = { lsn: 0, nextAtMs: 0 };

  /** @param version from before the session's first check */
  constructor(context: SessionContext, guard: Guard, version: CatalogVersion) {
    this.#guard = guard;
    this.#context = context;
    this.#version = version;
    this.#read = { lsn: context.position.lsn, atMs: context.clock.monotonic(), isSettled: true };
  }

  /** Call it before each check. Returns whether that must read the definitions of the tables. */
  beginCheck(): boolean {
    const { lsn } = this.#context.position;
    const isIdle = lsn === this.#checkedLsn && this.#guard.isCompared;
    this.#checkedLsn = isIdle ? undefined : lsn;
    return !isIdle;
  }

  async hasChanged(): Promise<boolean> {
    const { clock, position } = this.#context;
    const { text, tables } = this.#version;
    const intervalMs = Math.max(MIN_INTERVAL_MS, tables * INTERVAL_MS_PER_TABLE);
    const hasAdvanced = position.lsn > this.#read.lsn;
    // The two reads would take as long as the periodic check.
    if (2 * intervalMs >= MAINTENANCE_INTERVAL_MS) return false;
    if ((!hasAdvanced && this.#read.isSettled) || clock.monotonic() < this.#read.atMs + intervalMs)
      return false;
    this.#version = await this.#guard.readNow();
    const isStable = this.#version.text === text;
    // A commit is in the stream before it is visible, so one more read follows the last write.
    this.#read = { lsn: position.lsn, atMs: clock.monotonic(), isSettled: isStable && !hasAdvanced };
    return isStable && !this.#guard.isCompared;
  }

  /** Returns whether a command waits for a position that no event has committed. */
  async isAwaited(committedLsn: number): Promise<boolean> {
    const { catalog, clock, position } = this.#context;
    const { lsn, nextAtMs } = this.#verifier;
    if (position.lsn <= Math.max(lsn, committedLsn) || clock.monotonic() < nextAtMs) return false;
    const isAwaited = await catalog.hasWaitingVerifier();
    const intervalMs = isAwaited
      ? Math.max(MIN_VERIFIER_INTERVAL_MS, this.#version.tables * INTERVAL_MS_PER_TABLE)
      : MIN_INTERVAL_MS;
    this.#verifier = { lsn: position.lsn, nextAtMs: clock.monotonic() + intervalMs };
    return isAwaited;
  }
}
