// The topics and partitions that the application has paused. The state persists across rebalances.
//
// Invariants:
// - The latest `pause` or `resume` that covers a partition determines the partition's state.
// - A selection without a partition list covers all partitions of its topic, including any that are added
//   later.

import { KafkaJSNonRetriableError } from '../errors.ts';

export interface TopicSelection {
  readonly topic: string;
  /** The selected partitions. Default: all partitions of the topic. */
  readonly partitions?: readonly number[] | undefined;
}

interface PausedTopic {
  /** Whether the topic's partitions are paused. The partitions in `except` have the opposite state. */
  paused: boolean;
  except: Set<number>;
}

export class PausedPartitions {
  readonly #topics = new Map<string, PausedTopic>();

  pause(selections: readonly TopicSelection[]): void {
    this.#set(selections, true);
  }

  resume(selections: readonly TopicSelection[]): void {
    this.#set(selections, false);
  }

  has(topic: string, partition: number): boolean {
    const entry = this.#topics.get(topic);
    return entry !== undefined && entry.paused !== entry.except.has(partition);
  }

  #set(selections: readonly TopicSelection[], paused: boolean): void {
    for (const { topic, partitions } of selections) {
      let entry = this.#topics.get(topic);
      if (entry === undefined) this.#topics.set(topic, (entry = { paused: false, except: new Set() }));
      if (partitions === undefined || partitions === null) {
        entry.paused = paused;
        entry.except.clear();
        continue;
      }
      for (const partition of partitions) {
        if (entry.paused === paused) entry.except.delete(partition);
        else entry.except.add(partition);
      }
    }
  }
}

/** @throws KafkaJSNonRetriableError if a selection has an invalid topic name or partition list */
export function checkSelections(selections: readonly TopicSelection[]): void {
  for (const selection of selections) {
    if (typeof selection?.topic !== 'string' || selection.topic === '')
      throw new KafkaJSNonRetriableError(`Invalid topic ${selection?.topic}`);
    const { partitions } = selection;
    if (partitions === undefined || partitions === null) continue;
    if (!Array.isArray(partitions) || partitions.some((partition) => !Number.isInteger(partition)))
      throw new KafkaJSNonRetriableError(
        `Array of valid partitions required to pause or resume specific partitions of topic "${selection.topic}"`,
      );
  }
}
