// The scheduler of a test broker. Its schedules are due by the test's clock, but its requests take real time.
//
// Invariant: `whenIdle` waits for a bounded real time, so a test that injects faults cannot hang in
// `advance`.
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { RunningBrokers } from '@moldau/broker';
import { scheduleTargetOf } from '@moldau/protocol/records/schedule';
import type { Scheduler } from '@moldau/scheduler';

const MAX_WAIT_MS = 3000;

export class TestScheduler {
  #loading: Promise<Scheduler> | undefined;
  #loaded: Scheduler | undefined;
  /** The targets that were not idle in time. They are not waited for until they have been idle again. */
  readonly #stalled = new Set<string>();

  /** Follows the scheduler that the broker is loading. */
  watch(loading: Promise<Scheduler>): Promise<Scheduler> {
    return (this.#loading = loading.then((scheduler) => (this.#loaded = scheduler)));
  }

  /** Resolves when every schedule that is due has been delivered. Returns undefined if that is so already. */
  whenIdle(running: RunningBrokers): Promise<void> | undefined {
    if (this.#loading === undefined || this.#findBusy(running).length === 0) return undefined;
    return this.#waitUntilIdle(running);
  }

  nextDueMs(nowMs: number): number {
    return this.#loaded?.nextDueMs(nowMs) ?? Infinity;
  }

  /** A killed broker does not close its scheduler, which has timers in real time. */
  async close(): Promise<void> {
    const loading = this.#loading;
    this.#loading = this.#loaded = undefined;
    this.#stalled.clear();
    await (await loading)?.close({ timeout: 0 });
  }

  async #waitUntilIdle(running: RunningBrokers): Promise<void> {
    const deadline = performance.now() + MAX_WAIT_MS;
    while (this.#findBusy(running).length > 0 && performance.now() < deadline) await nextTurn();
    for (const target of this.#findBusy(running)) this.#stalled.add(target);
  }

  #findBusy({ brokers }: RunningBrokers): string[] {
    const { metadata, partitions } = brokers[0]!.context;
    const busy: string[] = [];
    for (const { name, id } of metadata.image.topics.values()) {
      const target = scheduleTargetOf(name);
      if (target === undefined) continue;
      const endOffset = partitions.get(id, 0)?.highWatermark ?? 0;
      if (this.#loaded?.isIdle(target, endOffset) === true) this.#stalled.delete(target);
      else if (!this.#stalled.has(target)) busy.push(target);
    }
    return busy;
  }
}
