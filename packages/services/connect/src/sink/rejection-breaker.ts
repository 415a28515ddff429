// Stops a sink task at a topic whose records are all rejected, so that a broken destination or a wrong config
// does not move the whole topic into the dead-letter topic, which is limited.
//
// No count or ratio separates a broken destination from a visitor who sends bad clicks on a quiet night.
// Only the next good record does. So the task keeps its offsets and probes later records, without failing:
//
//                 MAX_CONSECUTIVE_REJECTIONS
//     delivering ───────────────────────────> stopped: no dead letters, and no offset advances
//         ^                                      │ the destination accepts a probed record
//         └──── read again from the offsets ─────┘
//
// The records in between are then stored if the destination was repaired, and are dead letters otherwise.
//
// Invariants:
// - No number of bad records keeps a good record from the destination.
// - Records that are read again cannot stop the topic a second time, so the task always makes progress.

import type { Logger, TopicPartition } from '@moldau/client';
import { partitionKey } from '@moldau/primitives';
import { asSentence } from '../toolkit/retry.ts';

export interface BatchOutcome {
  readonly accepted: number;
  readonly rejected: number;
  /** Why the last of the rejected records was rejected. */
  readonly reason: string;
}

/** The part of a partition that is being read again. */
interface Replay {
  /** The offset after the last probed record. */
  readonly end: number;
  /** The offsets that the probe has stored, and that a second write would duplicate. */
  readonly stored: ReadonlySet<number>;
}

const MAX_CONSECUTIVE_REJECTIONS = 100;

export class RejectionBreaker {
  /** The rejections since the last accepted record, by topic. */
  readonly #runs = new Map<string, { readonly length: number; readonly reason: string }>();
  readonly #replays = new Map<string, Replay>();
  readonly #logger: Logger;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  isStopped(topic: string): boolean {
    return (this.#runs.get(topic)?.length ?? 0) >= MAX_CONSECUTIVE_REJECTIONS;
  }

  /** Whether the batch that starts at `offset` is only probed. */
  mustProbe(partition: TopicPartition, offset: number): boolean {
    return this.isStopped(partition.topic) && this.findReplay(partition, offset) === undefined;
  }

  findReplay(partition: TopicPartition, offset: number): Replay | undefined {
    const replay = this.#replays.get(partitionKey(partition));
    return replay !== undefined && offset < replay.end ? replay : undefined;
  }

  /** Counts a delivered batch that starts at `offset`. */
  onDelivered(partition: TopicPartition, offset: number, { accepted, rejected, reason }: BatchOutcome): void {
    const { topic } = partition;
    const wasStopped = this.isStopped(topic);
    if (accepted > 0) this.#runs.delete(topic);
    else if (rejected > 0 && this.findReplay(partition, offset) === undefined)
      this.#runs.set(topic, { length: (this.#runs.get(topic)?.length ?? 0) + rejected, reason });
    if (!wasStopped && this.isStopped(topic))
      this.#logger.warn(
        { event: 'sink.all_rejected', topic, reason },
        'all records are rejected, sink stopped',
      );
  }

  /** Ends the stop of the partition's topic. The caller then reads the partition again. */
  resume(partition: TopicPartition, replay: Replay): void {
    this.#runs.delete(partition.topic);
    this.#replays.set(partitionKey(partition), replay);
  }

  /** Called when the partition's offsets can name other records than before. */
  onOffsetReset(partition: TopicPartition): void {
    this.#replays.delete(partitionKey(partition));
  }

  /** Returns the stall reason of a task with this assignment, if one of its topics is stopped. */
  describeStop(assignment: readonly TopicPartition[]): string | undefined {
    const topic = assignment.find((partition) => this.isStopped(partition.topic))?.topic;
    if (topic === undefined) return undefined;
    const { length, reason } = this.#runs.get(topic)!;
    return (
      `The sink has stopped, because ${length} records of ${topic} in a row were rejected: ` +
      `${asSentence(reason)} Fix the destination or the config. The sink continues from its offsets as soon ` +
      'as a new record is accepted.'
    );
  }
}
