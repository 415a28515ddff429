// Reports the progress of all other tasks to the tasks of an instance (see time/survey.ts).
//
//   read the group's commits --> list the ends of the partitions --> pass the survey to each task
//
// Invariant: it sends requests only while a record, a window or a timer waits. It writes nothing.

import type { TopicPartition } from '@moldau/client';
import { partitionKey } from '@moldau/primitives';
import type { Partitioning } from '../task/partitioning.ts';
import type { Timeline } from '../task/timeline.ts';
import type { Links } from '../topology/links.ts';
import { Survey, type SurveyedPartition } from '../time/survey.ts';
import { QuietPartitions } from '../time/quiet-partitions.ts';
import { type Environment, listEnds, retry } from './environment.ts';
import { parseOffsetMetadata } from './metadata-topic.ts';

/** The partitions, as of the monotonic time `takenAt`. */
interface Snapshot {
  readonly surveyed: readonly SurveyedPartition[];
  readonly takenAt: number;
}

/** The times are monotonic. */
type State = { readonly state: 'idle'; readonly lastStartedAtMs: number } | { readonly state: 'surveying' };

/** The time between the starts of two surveys. */
const INTERVALS_MS = { now: 25, periodic: 1000, none: Infinity } as const;

export class Surveyor {
  readonly #env: Environment;
  readonly #links: Links;
  readonly #signal: AbortSignal;
  readonly #partitions: readonly TopicPartition[];
  /** The ordinary topics whose lag can hold back other tasks. */
  readonly #pinnable: ReadonlySet<string>;
  readonly #quiet: QuietPartitions;
  /** Has the ends that the partitions whose records all have the time 0 must reach. */
  #pinned: Snapshot | undefined;
  #state: State = { state: 'idle', lastStartedAtMs: -Infinity };

  constructor(env: Environment, links: Links, partitioning: Partitioning, signal: AbortSignal) {
    this.#env = env;
    this.#links = links;
    this.#signal = signal;
    this.#quiet = new QuietPartitions(env.config.quietPartitionTimeout);
    const feeds = [...links.values()].flatMap((link) => link.feeds);
    const streams = env.topology.sources.filter(({ kind }) => kind === 'stream');
    const timed = [...feeds, ...streams].map(({ topic }) => topic);
    this.#pinnable = new Set(timed.filter((topic) => !links.has(topic)));
    const topics = new Set([...timed, ...links.keys(), ...env.topology.sources.map(({ topic }) => topic)]);
    this.#partitions = [...topics].flatMap((topic) =>
      Array.from({ length: partitioning.count(topic) }, (_, partition) => ({ topic, partition })),
    );
  }

  /** Returns whether one of these tasks needs a survey to start. */
  isDue(timelines: readonly Timeline[], nowMs: number): boolean {
    if (this.#state.state === 'surveying') return false;
    const elapsedMs = nowMs - this.#state.lastStartedAtMs;
    return timelines.some(({ surveyNeed }) => elapsedMs > INTERVALS_MS[surveyNeed]);
  }

  /** Starts a survey for all running tasks. */
  start(timelines: readonly Timeline[], nowMs: number, onApplied: () => void): void {
    this.#state = { state: 'surveying' };
    const marks = timelines.map(({ mark }) => mark);
    retry(this.#env, this.#signal, () => this.#survey(nowMs))
      .then((survey) => {
        for (const [index, timeline] of timelines.entries()) timeline.applySurvey(survey, marks[index]!);
        this.#state = { state: 'idle', lastStartedAtMs: nowMs };
        onApplied();
      })
      .catch((error: unknown) => {
        // An outage can end the tasks before their survey has a response.
        if (this.#signal.aborted) this.#env.surveyClock.noteOutage(this.#env.clock.monotonic() - nowMs);
        else this.#env.fail(error);
      });
  }

  async #survey(firstAttemptAtMs: number): Promise<Survey> {
    const { kafka, topology, clock } = this.#env;
    const partitions = this.#partitions;
    const signal = this.#signal;
    const takenAt = clock.monotonic();
    const found = await kafka.admin.groups.committed(topology.id, { partitions, signal });
    const ends = await listEnds(kafka, partitions, signal);
    const commits = new Map(found.map((each) => [partitionKey(each), each]));
    const surveyed = partitions.map((place, index): SurveyedPartition => {
      const { offset = 0, metadata = '' } = commits.get(partitionKey(place)) ?? {};
      return { offset, end: ends[index]!, progress: parseOffsetMetadata(metadata)?.progress };
    });
    const pinned = this.#pinEnds(surveyed, takenAt);
    const topics = Map.groupBy(pinned.surveyed, (_, index) => partitions[index]!.topic);
    const timeMs = this.#env.surveyClock.advance(firstAttemptAtMs, clock.monotonic());
    return new Survey(this.#links, topics, pinned.takenAt, (...topic) =>
      this.#quiet.observe(...topic, timeMs),
    );
  }

  /**
   * A busy input whose records all have the time 0 always has some lag, and its time never advances. So that
   * it does not block the other inputs forever, it only has to reach the ends of an earlier survey.
   */
  #pinEnds(surveyed: readonly SurveyedPartition[], takenAt: number): Snapshot {
    const pinned = this.#pinned ?? { surveyed, takenAt };
    const isTimeless = ({ offset, end, progress }: SurveyedPartition, index: number): boolean =>
      offset < end && progress?.highest === 0 && this.#pinnable.has(this.#partitions[index]!.topic);
    const isPending = surveyed.some(
      (each, index) => isTimeless(each, index) && each.offset < pinned.surveyed[index]!.end,
    );
    this.#pinned = isPending ? pinned : undefined;
    if (isPending || !surveyed.some(isTimeless)) return { surveyed, takenAt };
    return {
      surveyed: surveyed.map((each, index) =>
        isTimeless(each, index) ? { ...each, end: each.offset } : each,
      ),
      takenAt: pinned.takenAt,
    };
  }
}
