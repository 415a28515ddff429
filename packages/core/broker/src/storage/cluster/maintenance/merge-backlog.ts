// Reports the rows that wait for a merge, and slows producers down before those rows endanger PostgreSQL.
//
// The backlog's "ratio" is its size divided by its limit. Above 1, the permitted append rate halves with each
// further tenth, so it settles at the rate that merging sustains. The store enforces the rate with short
// periods of backpressure.
//
// Invariant: the permitted rate is never zero, so light traffic continues while nothing can be merged.
import type { Clock, Timer } from '@moldau/runtime';
import type { BrokerCollection } from '../../../instrumentation/metrics/catalog.ts';
import type { ClusterLogConfig } from '../config.ts';
import type { UnmergedTotals } from './maintenance.ts';
import { sumOf } from './merge-plan.ts';

const HALVINGS_PER_RATIO = 10;
/** The rate starts at `mergeMemoryBytes` per second. By default, it ends at 64 KB/s. */
const MAX_HALVINGS = 12;
/** Producers are paused once they are this far ahead of the permitted rate. */
const BURST_MS = 50;
/** The broker's own appends ignore backpressure. This limit keeps them from pausing producers forever. */
const MAX_PAUSE_MS = 20_000;

type BacklogConfig = Pick<
  ClusterLogConfig,
  'mergeMinRows' | 'mergeMemoryBytes' | 'backlogMaxRows' | 'backlogMaxInlineBytes'
>;

export class MergeBacklog {
  readonly #clock: Clock;
  readonly #config: BacklogConfig;
  readonly #listeners = new Set<() => void>();
  #totals = { rows: 0, bytes: 0 };
  #ratio = 0;
  /** The monotonic time at which the permitted rate covers all appends so far. */
  #coveredAtMs = 0;
  #pause: Timer | undefined;

  constructor(clock: Clock, config: BacklogConfig) {
    this.#clock = clock;
    this.#config = config;
  }

  get bytes(): number {
    return this.#totals.bytes;
  }

  get ratio(): number {
    return this.#ratio;
  }

  /** True while producers must pause. */
  get pressure(): boolean {
    return this.#pause !== undefined;
  }

  onPressure(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  update(partitions: readonly UnmergedTotals[]): void {
    const { mergeMinRows, backlogMaxRows, backlogMaxInlineBytes } = this.#config;
    const inlineBytes = sumOf(partitions, 'inlineBytes');
    this.#totals = { rows: sumOf(partitions, 'rows'), bytes: sumOf(partitions, 'bytes') };
    const excessRows = partitions.reduce((sum, { rows }) => sum + Math.max(0, rows - mergeMinRows), 0);
    this.#ratio = Math.max(excessRows / backlogMaxRows, inlineBytes / backlogMaxInlineBytes);
    if (this.#ratio <= 1) this.#resume();
  }

  appended(bytes: number): void {
    if (this.#ratio <= 1) return;
    const halvings = Math.min(HALVINGS_PER_RATIO * (this.#ratio - 1), MAX_HALVINGS);
    const bytesPerMs = this.#config.mergeMemoryBytes / 2 ** halvings / 1000;
    const nowMs = this.#clock.monotonic();
    const aheadMs = Math.min(Math.max(0, this.#coveredAtMs - nowMs) + bytes / bytesPerMs, MAX_PAUSE_MS);
    this.#coveredAtMs = nowMs + aheadMs;
    if (aheadMs < BURST_MS || this.pressure) return;
    this.#pause = this.#clock.setTimer(aheadMs, () => this.#resume());
    for (const listener of this.#listeners) listener();
  }

  collect(out: BrokerCollection): void {
    out.set('moldau_storage_merge_backlog_rows', this.#totals.rows);
    out.set('moldau_storage_merge_backlog_bytes', this.#totals.bytes);
    out.set('moldau_storage_merge_backlog_ratio', this.#ratio);
  }

  #resume(): void {
    if (this.#pause === undefined) return;
    this.#pause.cancel();
    this.#pause = undefined;
    for (const listener of this.#listeners) listener();
  }
}
