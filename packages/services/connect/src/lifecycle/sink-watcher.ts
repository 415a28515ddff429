// Keeps the sinks of a process and their gaps in `__moldau_sinks`. Moldau's default retention waits for the
// listed sinks, and its health report has their gaps.
//
// Invariants:
// - A sink stays listed while it is paused, stopped or failed, and while no process runs it.
// - A task commits no offset after a gap until that gap is stored, unless the cluster rejects the record.
// - Workers remove their deleted sinks. startConnectors() cannot know that a sink is gone, and removes none.

import type { Kafka, Logger } from '@moldau/client';
import { Mutex } from '@moldau/primitives';
import { uuidToString, ZERO_UUID } from '@moldau/protocol';
import {
  type SinkGap,
  type SinkId,
  type SinkList,
  type SinkListRecord,
  SINKS_TOPIC,
  toSinkListRecord,
  toSinkListTombstone,
} from '@moldau/protocol/records/sink-list';
import type { Timer } from '@moldau/runtime';
import { findDeletedCopyDelay } from '../runtime/cluster-recovery.ts';
import { rethrowUnlessDenied, SinkListTopic } from '../runtime/sink-list-topic.ts';
import type { TaskGaps } from '../sink/offset-committer.ts';
import { asSentence, errorMessage, isRejection } from '../toolkit/retry.ts';
import { extendGap, type Place, sinkSurvey, toName, type WatchedSink } from './sink-survey.ts';

export interface SinkWatcherOptions {
  readonly kafka: Kafka;
  /** See `ListedSink.owner`. */
  readonly owner: string;
  readonly sinks: () => readonly WatchedSink[];
  /** Returns true if this process lists the sinks. Every process stores the gaps that its tasks find. */
  readonly isResponsible: () => boolean;
  readonly logger: Logger;
}

const CHECK_INTERVAL_MS = 60_000;
/** A check reads the offsets of every group while dead letters wait, so a slow one runs less often. */
const MAX_BUSY_FRACTION = 0.1;
const MAX_INTERVAL_MS = 600_000;

export class SinkWatcher {
  readonly #options: SinkWatcherOptions;
  readonly #closing = new AbortController();
  readonly #topic: SinkListTopic;
  readonly #mutex = new Mutex();
  #timer: Timer | undefined;
  #state: 'idle' | 'checking' | 'outdated' = 'idle';
  #isMoldau: boolean | undefined;
  /** Why the cluster has rejected the last write. */
  #rejection: string | undefined;

  constructor(options: SinkWatcherOptions) {
    this.#options = options;
    this.#topic = new SinkListTopic(options.kafka, this.#closing.signal);
  }

  /** The deleted records and dead letters that no operator has accepted. */
  get gaps(): SinkGap[] {
    return this.#topic.list.gaps.filter((gap) => gap.start < gap.end && gap.waitsSinceMs === undefined);
  }

  findWarning(sink: SinkId): string | undefined {
    const gaps = this.gaps.filter((gap) => isSame(gap, sink));
    return gaps.length === 0 ? this.#rejection : describeGaps(gaps);
  }

  /** Checks the sinks now, and then every minute. Call it again when they have changed. */
  check(): void {
    if (this.#closing.signal.aborted) return;
    if (this.#state !== 'idle') return void (this.#state = 'outdated');
    this.#timer?.cancel();
    this.#state = 'checking';
    const { clock } = this.#options.kafka.cluster;
    const startMs = clock.monotonic();
    void this.#checkAll().finally(() => {
      const pauseMs = Math.min(MAX_INTERVAL_MS, (clock.monotonic() - startMs) / MAX_BUSY_FRACTION);
      const delayMs = this.#state === 'outdated' ? 0 : Math.max(CHECK_INTERVAL_MS, pauseMs);
      this.#state = 'idle';
      if (!this.#closing.signal.aborted) this.#timer = clock.setTimer(delayMs, () => this.check());
    });
  }

  forTask(sink: SinkId): TaskGaps {
    const skips = new Set<Place & { readonly from: number | undefined; readonly end: number }>();
    let hasCommitted = false;
    const store = (): Promise<void> =>
      this.#mutex.run(async () => {
        for (const skip of skips) {
          const list = await this.#read();
          const from = skip.from ?? list.findSink(sink)?.starts[toName(skip)];
          await this.#write(extendGap(list, sink, skip, from, skip.end).map(toSinkListRecord));
          skips.delete(skip);
        }
      });
    return {
      onSkip: ({ topic, partition }, from, end) => {
        if (end <= (from ?? 0)) return;
        skips.add({ topic, partition, topicId: this.#findTopicId(topic), from, end });
        // The next commit repeats the attempt, and reports its failure.
        store().catch(() => {});
      },
      store: async () => (skips.size === 0 ? undefined : await store()),
      findLeadingGap: async ({ topic, partition }) => {
        await store();
        const list = await this.#read();
        const start = list.findSink(sink)?.starts[toName({ topic, partition })];
        const gap = list.findGap({ ...sink, topic, partition }, this.#findTopicId(topic));
        return start !== undefined && start < (gap?.end ?? 0) ? start : undefined;
      },
      onCommit: () => {
        // After a reset of the offsets, the sink's first start would look like a position.
        if (!hasCommitted) this.check();
        hasCommitted = true;
      },
    };
  }

  close(): void {
    this.#closing.abort();
    this.#timer?.cancel();
  }

  #findTopicId(topic: string): string {
    const id = this.#options.kafka.cluster.image.topics.get(topic)?.id ?? ZERO_UUID;
    return id.some(Boolean) ? uuidToString(id) : '';
  }

  /** Never rejects. */
  async #checkAll(): Promise<void> {
    const { kafka, owner, isResponsible } = this.#options;
    const { signal } = this.#closing;
    try {
      const list = await this.#read();
      if (!isResponsible()) return;
      const sinks = this.#options.sinks();
      const deleted = list.sinks.filter(
        (listed) => owner !== '' && listed.owner === owner && !sinks.some((sink) => isSame(sink, listed)),
      );
      const gaps = list.gaps.filter((gap) => deleted.some((sink) => isSame(sink, gap)));
      for (const sink of sinks) {
        const isMoldau = (this.#isMoldau ??= (await findDeletedCopyDelay(kafka, signal)) !== undefined);
        await sinkSurvey({ kafka, list: this.#topic.list, owner, isMoldau, signal }, sink)
          .then((records) => this.#write(records))
          .catch((error: unknown) => this.#logFailure(error, sink.connector));
      }
      // A sink whose group has changed is listed again first.
      await this.#write([...gaps, ...deleted].map(toSinkListTombstone));
    } catch (error) {
      this.#logFailure(error);
    }
  }

  /** A missing permission matters only when there is something to write. */
  #read(): Promise<SinkList> {
    return this.#topic.read().catch(rethrowUnlessDenied);
  }

  async #write(records: readonly SinkListRecord[]): Promise<void> {
    if (records.length === 0) return;
    try {
      await this.#topic.write(records);
      this.#rejection = undefined;
    } catch (error) {
      if (!isRejection(error) || this.#isClosed) throw error;
      if (this.#rejection === undefined) this.#logFailure(error);
      this.#rejection =
        `Retention does not wait for this sink, and its gaps are not stored: ${asSentence(errorMessage(error))} ` +
        `Allow read, write, create and describe-configs on the topic ${SINKS_TOPIC}.`;
    }
  }

  get #isClosed(): boolean {
    return this.#closing.signal.aborted || this.#options.kafka.cluster.closed.aborted;
  }

  #logFailure(error: unknown, connector?: string): void {
    if (this.#isClosed) return;
    this.#options.logger.warn(
      { event: 'sink.listing_failed', connector, reason: errorMessage(error) },
      'sinks or their gaps could not be stored, will retry',
    );
  }
}

/** @param gaps at least one, and all of the same sink */
export function describeGaps(gaps: readonly SinkGap[]): string {
  const { connector, topic, partition, start, end } = gaps[0]!;
  const others = gaps.length > 1 ? ` Partitions with a gap: ${gaps.length}.` : '';
  return (
    `Records within the offsets ${start} to ${end - 1} of ${topic}-${partition} were deleted before they were ` +
    `delivered.${others} To accept that, run "moldau connect accept-gaps ${connector}".`
  );
}

function isSame(a: SinkId, b: SinkId): boolean {
  return a.group === b.group && a.connector === b.connector;
}
