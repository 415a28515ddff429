// Runs the scheduler for the schedule topics that this process leads. The broker does not import the
// scheduler, which is a client. The CLI and @moldau/testing inject it.
//
// Invariants:
// - The scheduler is loaded when this process first leads a schedule topic. Until then, it costs one check of
//   each changed topic's name.
// - Leadership only divides the work. Deliveries are safe even while two processes serve the same topic.
import type { MetricFamily } from '@moldau/metrics';
import { scheduleTargetOf } from '@moldau/protocol/records/schedule';
import type { Timer } from '@moldau/runtime';
import type { ProcessContext } from '../api/context.ts';

const LOAD_RETRY_MS = 10_000;

export interface HostedScheduler {
  /** Replaces the set of topics whose schedules the scheduler delivers. */
  assign(targets: Iterable<string>): void;
  collectMetrics(): readonly MetricFamily[];
  close(): Promise<void>;
}

type HostContext = Pick<ProcessContext, 'metadata' | 'metrics' | 'clock' | 'logger'>;

export class SchedulerHost {
  readonly #context: HostContext;
  readonly #brokerIds: readonly number[];
  readonly #load: () => Promise<HostedScheduler>;
  readonly #targets = new Set<string>();
  readonly #unsubscribe: () => void;
  #scheduler: HostedScheduler | undefined;
  #loading: Promise<void> | undefined;
  #retryTimer: Timer | undefined;
  #isClosed = false;

  constructor(context: HostContext, brokerIds: readonly number[], load: () => Promise<HostedScheduler>) {
    this.#context = context;
    this.#brokerIds = brokerIds;
    this.#load = load;
    this.#unsubscribe = context.metadata.subscribe((_image, _previous, topics) => this.#update(topics));
    this.#update(context.metadata.image.topics.keys());
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#unsubscribe();
    await this.#loading;
    this.#retryTimer?.cancel();
    await this.#scheduler?.close();
  }

  #update(topics: Iterable<string>): void {
    let hasChanged = false;
    for (const topic of topics) {
      const target = scheduleTargetOf(topic);
      if (target === undefined) continue;
      const { topics: all, mirroredTopics } = this.#context.metadata.image;
      // The source delivers the schedules of a mirrored topic.
      const leader = mirroredTopics.has(topic) ? undefined : all.get(topic)?.partitions[0]?.leader;
      if (leader !== undefined && this.#brokerIds.includes(leader)) this.#targets.add(target);
      else this.#targets.delete(target);
      hasChanged = true;
    }
    if (!hasChanged) return;
    this.#scheduler?.assign(this.#targets);
    if (this.#targets.size > 0) this.#loading ??= this.#start();
  }

  async #start(): Promise<void> {
    const { metrics, clock, logger } = this.#context;
    try {
      const scheduler = (this.#scheduler = await this.#load());
      if (this.#isClosed) return;
      scheduler.assign(this.#targets);
      metrics.register((out) => scheduler.collectMetrics().forEach((family) => out.addFamily(family)));
    } catch (err) {
      logger.error({ event: 'scheduler.load_failed', err }, 'scheduler failed to load, will retry');
      this.#retryTimer = clock.setTimer(LOAD_RETRY_MS, () => void (this.#loading = this.#start()));
    }
  }
}
