// The counters of a log store. The store updates them once per group commit or maintenance run.
import { Histogram } from '@moldau/metrics';
import type { BrokerCollection } from '../instrumentation/metrics/catalog.ts';

/** 1 KiB to 64 MiB. */
const COMMIT_BYTES_BUCKETS = Array.from({ length: 9 }, (_, i) => 1024 * 4 ** i);

export class StorageMetrics {
  readonly fsyncSeconds = new Histogram();
  readonly #commitSeconds = new Histogram();
  readonly #commitBytes = new Histogram(COMMIT_BYTES_BUCKETS);
  commitFailures = 0;
  readonly maintenanceFailures = { retention: 0, compaction: 0, merge: 0, gc: 0, erasure: 0 };

  recordCommit(bytes: number, durationMs: number): void {
    this.#commitBytes.observe(bytes);
    this.#commitSeconds.observe(durationMs / 1000);
  }

  /** Reports the metrics that both engines have. */
  collect(out: BrokerCollection): void {
    out.set('moldau_storage_group_commit_duration_seconds', this.#commitSeconds);
    out.set('moldau_storage_group_commit_bytes', this.#commitBytes);
    out.set('moldau_storage_group_commit_failures_total', this.commitFailures);
    for (const [task, failures] of Object.entries(this.maintenanceFailures))
      out.set('moldau_storage_maintenance_failures_total', failures, task);
  }
}
