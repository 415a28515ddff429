// Grants operators the event time that they want (see operators/event-clock.ts), once they have received the
// effects of every record that was in the application's topics when they wanted it.
//
//   note the wanted times
//     --> for each upstream topic, in order: list its ends, and wait for the group's offsets
//     --> list the ends of the own inputs, and wait for the own tasks
//     --> advance the clocks
//
// Kafka Streams closes a window by the timestamps of the fastest upstream task. It then drops the records of
// a task that is being restored, or that merely has a longer backlog.
//
// Invariant: a barrier sends requests only while an operator wants a later time.

import type { TopicPartition } from '@moldau/client';
import { partitionKey, sleep } from '@moldau/primitives';
import type { Partitioning } from '../task/partitioning.ts';
import type { Subtopology } from '../topology/topology.ts';
import type { AssignedTask } from './assigned-task.ts';
import { type Environment, listEnds, retry } from './environment.ts';
import { parseOffsetMetadata } from './metadata-topic.ts';

const MIN_INTERVAL_MS = 250;
const FIRST_POLL_MS = 25;
const MAX_POLL_MS = 1000;
const WARN_AFTER_MS = 60_000;

export class TimeBarrier {
  readonly #env: Environment;
  readonly #signal: AbortSignal;
  readonly #tasks: readonly AssignedTask[];
  /** The partitions of each upstream topic. */
  readonly #upstream: readonly (readonly TopicPartition[])[];
  /** Infinity while a round is in progress. */
  #nextRoundAtMs = 0;

  /** @param tasks this instance's tasks of `subtopology` */
  constructor(
    env: Environment,
    { subtopology, partitioning }: { readonly subtopology: Subtopology; readonly partitioning: Partitioning },
    tasks: readonly AssignedTask[],
    signal: AbortSignal,
  ) {
    this.#env = env;
    this.#signal = signal;
    this.#tasks = tasks;
    this.#upstream = env.topology
      .upstreamOf(subtopology.sources)
      .map(({ topic }) =>
        Array.from({ length: partitioning.count(topic) }, (_, partition) => ({ topic, partition })),
      );
  }

  /** Starts a round if one is needed. */
  turn(nowMs: number): void {
    if (nowMs < this.#nextRoundAtMs) return;
    const wishes = this.#tasks.flatMap((assigned) => {
      const times = (assigned.task?.clocks ?? []).flatMap((clock) => {
        const time = clock.wanted();
        return time === undefined ? [] : { clock, time };
      });
      return times.length === 0 ? [] : { assigned, times };
    });
    if (wishes.length === 0) return;
    this.#nextRoundAtMs = Infinity;
    const round = async (): Promise<void> => {
      for (const places of this.#upstream) await this.#awaitGroup(places);
      const ends = await this.#listEnds(wishes.flatMap(({ assigned }) => assigned.inputs));
      await Promise.all(
        wishes.map(async ({ assigned, times }) => {
          const own = ends.splice(0, assigned.inputs.length);
          await this.#poll(`the task ${assigned.id}`, async () => assigned.hasReached(own));
          if (!this.#signal.aborted) for (const { clock, time } of times) clock.advance(time);
        }),
      );
      this.#nextRoundAtMs = nowMs + MIN_INTERVAL_MS;
    };
    round().catch((error: unknown) => this.#signal.aborted || this.#env.fail(error));
  }

  async #awaitGroup(partitions: readonly TopicPartition[]): Promise<void> {
    const env = this.#env;
    const signal = this.#signal;
    const ends = await this.#listEnds(partitions);
    await this.#poll(`the tasks that read ${partitions[0]!.topic}`, async () => {
      const found = await retry(env, signal, () =>
        env.kafka.admin.groups.committed(env.topology.id, { partitions, signal }),
      );
      const offsets = new Map(
        found.map((each) => [partitionKey(each), parseOffsetMetadata(each.metadata)?.settled ?? each.offset]),
      );
      return partitions.every((place, index) => (offsets.get(partitionKey(place)) ?? 0) >= ends[index]!);
    });
  }

  #listEnds(partitions: readonly TopicPartition[]): Promise<number[]> {
    return retry(this.#env, this.#signal, () => listEnds(this.#env.kafka, partitions, this.#signal));
  }

  async #poll(subject: string, isDone: () => Promise<boolean>): Promise<void> {
    const env = this.#env;
    let warnAtMs = env.clock.monotonic() + WARN_AFTER_MS;
    for (let delayMs = FIRST_POLL_MS; !(await isDone()); delayMs = Math.min(MAX_POLL_MS, 1.5 * delayMs)) {
      await sleep(env.clock, delayMs, this.#signal);
      this.#signal.throwIfAborted();
      if (env.clock.monotonic() < warnAtMs) continue;
      warnAtMs = env.clock.monotonic() + WARN_AFTER_MS;
      const reason = `they wait for ${subject}, because of a backlog or an open transaction`;
      env.logger.warn({ event: 'streams.event_time_held', reason }, 'windows stay open');
    }
  }
}
