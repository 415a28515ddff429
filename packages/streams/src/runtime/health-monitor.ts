// Logs the delays and the dropped records of an instance. It stops an instance that waits for a deleted
// internal topic.
//
// Invariant: a stall is logged once while it lasts, and dropped records are logged once.

import type { Status } from '@moldau/client';
import { describeTopics, type Environment } from './environment.ts';
import { requireInternalTopics } from './internal-topics.ts';

export class HealthMonitor {
  readonly #env: Environment;
  readonly #signal: AbortSignal;
  #wasStalled = false;
  #hasReportedDrops = false;

  constructor(env: Environment, signal: AbortSignal) {
    this.#env = env;
    this.#signal = signal;
  }

  /** @param loading the topics of the global tables that are not ready */
  check({ state, reason }: Status, loading: Iterable<string>): void {
    const env = this.#env;
    for (const topic of loading)
      env.logger.info(
        { event: 'streams.loading', topic },
        'global table is being loaded, or waits for an open transaction',
      );
    if (env.counters.dropped > 0 && !this.#hasReportedDrops) {
      this.#hasReportedDrops = true;
      env.logger.warn(
        { event: 'streams.records_dropped' },
        'join or aggregate has ignored a record with a null key or value',
      );
    }
    if (reason !== undefined && !this.#wasStalled)
      env.logger.warn({ event: 'streams.stalled', reason }, 'application makes no progress');
    this.#wasStalled = reason !== undefined;
    if (state === 'stalled' || state === 'restoring') this.#checkInternalTopics();
  }

  /** A client waits for a missing topic, but a deleted internal topic does not come back. */
  #checkInternalTopics(): void {
    const env = this.#env;
    describeTopics(env.kafka, env.topology.internalTopics, this.#signal)
      .then(
        (existing) => requireInternalTopics(env.topology, existing),
        () => {},
      )
      .catch((error: unknown) => env.fail(error));
  }
}
