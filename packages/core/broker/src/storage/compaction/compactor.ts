// Compacts the logs of a store in the background, one at a time, starting with the highest dirty ratio.
// Sleeps when no log is due.
//
// Invariants: if the compaction of a log fails, the error is reported once and the log is skipped until the
// next restart. Other logs are unaffected. A full disk, or an outage of the database or object storage, does
// not count as a failure.
import { CooperativeScheduler } from '@moldau/primitives';
import { type Clock, expiryNow, type Timer } from '@moldau/runtime';
import {
  type CompactionResult,
  isOutage,
  type LogConfig,
  LogError,
  type StorageLogger,
} from '../partition-log.ts';
import type { StorageMetrics } from '../storage-metrics.ts';

/** The log cleaner config, which applies to all logs of a store. Per-log options are in LogConfig. */
export interface CleanerConfig {
  /** `log.cleaner.enable`. */
  readonly enabled: boolean;
  /** `log.cleaner.dedupe.buffer.size`: the size of the key map. Each key takes 24 bytes. */
  readonly dedupeBufferBytes: number;
  /** `log.cleaner.io.buffer.load.factor`: the maximum load factor of the key map. */
  readonly dedupeLoadFactor: number;
  /**
   * `log.cleaner.io.max.bytes.per.second`: the read rate limit. It applies both to building the key map and
   * to rewriting the log.
   */
  readonly ioBytesPerSecond: number;
  /** `log.cleaner.backoff.ms`: how long to sleep when no log needs compaction. */
  readonly backoffMs: number;
}

export const DEFAULT_CLEANER_CONFIG: CleanerConfig = {
  enabled: true,
  dedupeBufferBytes: 128 * 1024 * 1024,
  dedupeLoadFactor: 0.9,
  ioBytesPerSecond: Number.MAX_VALUE,
  backoffMs: 15_000,
};

/** The view of a log that the compactor needs. */
export interface CompactableLog {
  /** The partition's name, for log messages. */
  readonly name: string;
  readonly config: Pick<LogConfig, 'compacts'>;
  readonly closed: boolean;
  /** Returns the dirty ratio and whether compaction is due. */
  dirtiness(nowMs: number): Promise<Dirtiness>;
  compact(nowMs: number): Promise<CompactionResult>;
}

export interface Dirtiness {
  readonly isDue: boolean;
  /** The fraction of uncompacted bytes, from 0 to 1. */
  readonly ratio: number;
}

export interface CompactorDeps {
  readonly clock: Clock;
  readonly logger: StorageLogger | undefined;
  readonly metrics?: StorageMetrics;
  logs(): Iterable<CompactableLog>;
  cleaner(): CleanerConfig;
}

/** After a ranking, one in this many of the due logs is compacted. */
const RANKING_DIVISOR = 8;

export class Compactor {
  readonly #deps: CompactorDeps;
  readonly #scheduler: CooperativeScheduler;
  /** Logs whose compaction has failed. */
  readonly #uncleanable = new WeakSet<CompactableLog>();
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  #stopped = false;

  constructor(deps: CompactorDeps) {
    this.#deps = deps;
    this.#scheduler = new CooperativeScheduler(deps.clock);
    this.#schedule();
  }

  /** Stops scheduling and waits for the running compaction, which aborts soon after its log is closed. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#running;
  }

  #schedule(): void {
    this.#timer = this.#deps.clock.setTimer(this.#deps.cleaner().backoffMs, () => {
      this.#running = this.#run().finally(() => {
        this.#running = undefined;
        if (!this.#stopped) this.#schedule();
      });
    });
  }

  async #run(): Promise<void> {
    // Logs whose compaction failed or made no progress. They are skipped for the rest of this run.
    const skipped = new Set<CompactableLog>();
    while (!this.#stopped && this.#deps.cleaner().enabled) {
      const due = await this.#rankDueLogs(skipped);
      if (due.length === 0) return;
      // Ranking visits every log, so it is repeated only after a part of the due logs.
      for (const log of due.slice(0, Math.max(1, due.length / RANKING_DIVISOR))) {
        if (this.#stopped || !this.#deps.cleaner().enabled) return;
        try {
          const startMs = this.#deps.clock.monotonic();
          const result = await log.compact(expiryNow(this.#deps.clock));
          if (!result.compacted) skipped.add(log);
          else this.#logResult(log, result, this.#deps.clock.monotonic() - startMs);
        } catch (error) {
          skipped.add(log);
          if (this.#handleError(log, error as Error)) return;
        }
      }
    }
  }

  /** Returns the logs that are due, the dirtiest first. */
  async #rankDueLogs(skipped: ReadonlySet<CompactableLog>): Promise<CompactableLog[]> {
    const due: { readonly log: CompactableLog; readonly ratio: number }[] = [];
    for (const log of this.#deps.logs()) {
      if (!log.config.compacts || log.closed || skipped.has(log) || this.#uncleanable.has(log)) continue;
      await this.#scheduler.yieldIfNeeded(this);
      if (this.#stopped) return [];
      try {
        const { isDue, ratio } = await log.dirtiness(expiryNow(this.#deps.clock));
        if (isDue) due.push({ log, ratio });
      } catch (error) {
        if (this.#handleError(log, error as Error)) return [];
      }
    }
    return due.sort((a, b) => b.ratio - a.ratio).map(({ log }) => log);
  }

  /**
   * Handles a compaction error. Returns true if the compactor must sleep for `backoffMs` before it tries any
   * other log.
   */
  #handleError(log: CompactableLog, error: Error): boolean {
    const code = error instanceof LogError ? error.code : 'IO';
    if (log.closed) return false;
    // The storage engine has already logged the cause.
    if (code === 'FAILED' || code === 'CLOSED' || isOutage(error)) return true;
    if (this.#deps.metrics !== undefined) this.#deps.metrics.maintenanceFailures.compaction += 1;
    if (code === 'NO_SPACE') {
      this.#deps.logger?.warn(
        { event: 'compaction.no_space', partition: log.name, err: error },
        'not enough space for compaction, will retry',
      );
      return false;
    }
    this.#uncleanable.add(log);
    this.#deps.logger?.warn(
      { event: 'compaction.failed', partition: log.name, err: error },
      'compaction failed, partition will not be compacted until restart',
    );
    return false;
  }

  #logResult(log: CompactableLog, result: CompactionResult, tookMs: number): void {
    this.#deps.logger?.info?.(
      { event: 'compaction.completed', partition: log.name, ...result, tookMs },
      'log compacted',
    );
  }
}
