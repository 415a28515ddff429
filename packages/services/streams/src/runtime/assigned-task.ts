// Connects one active task to the consumer, and prepares its part of each transaction.
//
//   restoring --run()--> running
//
// Invariant: every transaction that has a change or an output of the task also has all its offsets. The group
// coordinator rejects those offsets from a former owner, which aborts the transaction.

import type { Consumer, ConsumerRecord, FetchedRecords, OwnedPartition } from '@moldau/client';
import type { RawRecord } from '@moldau/client/records';
import { InternalLimit, invariant } from '@moldau/primitives';
import { formatShortPosition, type LogHistory } from '@moldau/client/service';
import type { SealedChanges } from '../state/store.ts';
import { type Input, LinkInput, PlainInput } from '../task/input.ts';
import type { Task } from '../task/task.ts';
import type { InputProgress } from '../time/survey.ts';
import { isQueue, type Output } from '../topology/node.ts';
import type { Subtopology } from '../topology/topology.ts';
import type { Coverage } from './coverage.ts';
import type { CommittedInput } from './metadata-topic.ts';
import type { InputPartition, RecoveredTask, TaskToRecover } from './recovery.ts';
import { ReportTimer } from './report-timer.ts';
import type { Replica } from './restorer.ts';

export type InputConsumer = Consumer<ConsumerRecord<string, Uint8Array | null, Uint8Array | null>>;

/** A task's part of one transaction. */
export interface TaskCommit {
  readonly outputs: ReadonlyMap<string, readonly Output[]>;
  readonly changes: readonly (readonly [Replica, SealedChanges])[];
  readonly offsets: readonly (readonly [InputPartition, CommittedInput])[];
  readonly onCommitted: () => void;
}

/** An input's part of a transaction. */
interface Sealed {
  readonly offset: number;
  readonly progress: InputProgress;
}

interface Channel {
  readonly place: InputPartition;
  readonly input: Input;
  handle: OwnedPartition | undefined;
  /** The history of the input at the start, or at the last transaction. */
  history: LogHistory;
  lag: number;
  /** What the last transaction had. Undefined if the group lacks it. */
  sealed: Sealed | undefined;
}

/** Reading the clock costs as much as a simple step. */
const STEPS_PER_CHECK = new InternalLimit('streams.steps-per-check', 16);
/** A task with lag for this long has a backlog, and not only a record that waits for the next survey. */
const BACKLOG_MS = 1000;

export class AssignedTask implements TaskToRecover {
  readonly id: string;
  readonly subtopology: Subtopology;
  readonly partition: number;
  readonly inputs: readonly InputPartition[];
  readonly replicas: ReadonlyMap<string, Replica>;
  /** Undefined until the stores are restored. */
  task: Task | undefined;
  coverage: Coverage | undefined;
  /** True until the offsets that `from: 'latest'` has chosen are committed. */
  hasTentativeStart = false;
  readonly #consumer: InputConsumer;
  #channels: readonly Channel[] = [];
  /** Whether the task had nothing to do at its last step. */
  #isBlocked = false;
  /** The input whose offset has the task's watermark. The id of a task names the same one. */
  readonly #reportTopic: string;
  readonly #reportTimer = new ReportTimer();
  /** The monotonic time since which the task has had lag at each call of `seal()`. */
  #lagSinceMs = Infinity;

  constructor(
    consumer: InputConsumer,
    definition: TaskToRecover & { subtopology: Subtopology; partition: number },
  ) {
    this.#consumer = consumer;
    this.id = definition.id;
    this.subtopology = definition.subtopology;
    this.partition = definition.partition;
    this.inputs = definition.inputs;
    this.replicas = definition.replicas;
    this.#reportTopic = this.inputs.map(({ topic }) => topic).sort()[0]!;
  }

  get lag(): number {
    return this.#channels.reduce((sum, { lag, input }) => sum + lag + input.size, 0);
  }

  /** Whether the task has no record to process, and waits for none. */
  get isCaughtUp(): boolean {
    const hasInput = this.#channels.some(({ input }) => input.isBehind || input.size > 0);
    return !hasInput && this.task!.notReady === undefined && this.task!.timeline.surveyNeed !== 'now';
  }

  run(task: Task, { offsets, coverage }: RecoveredTask): void {
    invariant(this.task === undefined, 'task is started twice');
    for (const { store } of this.replicas.values())
      invariant(store.isConsistent, 'task starts with a store that differs from its header');
    this.task = task;
    this.coverage = coverage;
    this.hasTentativeStart = offsets.some(({ isTentative }) => isTentative === true);
    this.#channels = this.inputs.map((place, index) => {
      const { offset, marks = [], isInGroup, progress } = offsets[index]!;
      const input = task.inputs.find(({ source }) => source === place.source)!;
      if (progress !== undefined) task.timeline.restore(input, progress);
      input.add([], offset);
      input.isBehind = true;
      const history = { topicId: place.topicId, marks };
      this.#consumer.seek(place, offset);
      this.#consumer.source.seekToStored(place, { ...history, offset });
      const sealed = isInGroup && progress !== undefined ? { offset, progress } : undefined;
      return { place, input, handle: undefined, history, lag: 0, sealed };
    });
    this.#consumer.resume(this.inputs);
  }

  add({ partition, records, nextOffset }: FetchedRecords<RawRecord>): void {
    const channel = this.#channelOf(partition.topic);
    if (channel === undefined) return;
    channel.handle = partition;
    if (partition.hasTransactions === true && channel.input instanceof PlainInput)
      channel.input.hasTransactions = channel.input.source.kind === 'stream';
    channel.input.add(records, nextOffset);
    if (channel.input.isFull) this.#consumer.source.hold(partition);
  }

  /**
   * Every record before the consumer's positions must have been added.
   *
   * @param nowMs the monotonic time
   */
  updatePositions(nowMs: number): void {
    for (const channel of this.#channels) {
      const known = this.#consumer.lagOf(channel.place);
      if (known === undefined) continue;
      const { position, lag, age } = known;
      channel.input.add([], position);
      channel.input.isBehind = lag > 0;
      channel.input.endConfirmedAt = nowMs - age;
      channel.input.observeLogEnd(position + lag, nowMs);
      channel.lag = lag;
    }
  }

  /** Stops the delivery to the inputs that have enough records. */
  holdFullInputs(): void {
    for (const { handle, input } of this.#channels) if (input.isFull) this.#consumer.source.hold(handle!);
  }

  /**
   * Does steps until the time is up, or the uncommitted work has `maxBytes`. Returns whether there was one.
   */
  work(maxBytes: number, hasTime: () => boolean): boolean {
    const task = this.task!;
    let steps = 0;
    while (task.step()) {
      steps++;
      const isTimeUp = steps % STEPS_PER_CHECK.value === 0 && !hasTime();
      if (isTimeUp || task.uncommittedBytes >= maxBytes) {
        this.#isBlocked = false;
        return true;
      }
    }
    this.#isBlocked = true;
    return steps > 0;
  }

  /**
   * Frees the consumer's buffers. An input stays held only while its task is blocked, because the consumer
   * does not hurry to refill the buffer of a held partition.
   */
  releaseInputs(): void {
    const { source } = this.#consumer;
    for (const { handle, input } of this.#channels) {
      if (handle === undefined) continue;
      // A sort buffer has its own limit. It may need more records than the consumer's memory allows.
      source.done(handle, input instanceof LinkInput ? input.end : input.position);
      if (!this.#isBlocked || !input.isFull) source.release(handle);
    }
  }

  /**
   * Takes what has changed since the previous commit. Returns undefined if that is not worth a commit.
   *
   * @param transaction whether the task would start the transaction, or join that of other tasks
   */
  seal(transaction: 'start' | 'join'): TaskCommit | undefined {
    const { task } = this;
    if (task === undefined) return undefined;
    const outputs = task.takeOutputs();
    const changes: [Replica, SealedChanges][] = [];
    const stores: Record<string, number> = {};
    const checksums: Record<string, number> = {};
    for (const [name, replica] of this.replicas) {
      const sealed = replica.store.seal();
      if (sealed !== undefined) changes.push([replica, sealed]);
      const { header } = sealed ?? replica.store;
      stores[name] = header.version;
      checksums[name] = header.checksum;
    }
    const { status } = task.timeline;
    const { heldBecause: _, ...report } = status;
    const next = this.#channels.map(({ place, input }) => ({
      offset: input.position,
      progress: { ...task.progressOf(input), ...(place.topic === this.#reportTopic && { report }) },
    }));
    this.#lagSinceMs = this.lag > 0 ? Math.min(this.#lagSinceMs, task.monotonic) : Infinity;
    // The time of a task that writes no link only lets its writers continue in a backlog. A transaction for
    // that time would otherwise precede most records of a small topic, and delay their own.
    const isLagAwaited =
      task.timeline.isWriter || transaction === 'join' || task.monotonic - this.#lagSinceMs >= BACKLOG_MS;
    const isAwaited =
      (this.lag > 0 && isLagAwaited) || task.timeline.isPaused || next[0]!.progress.isBusy === true;
    const sealedReport = this.#channelOf(this.#reportTopic)!.sealed?.progress.report;
    const hasMoved =
      this.#reportTimer.isDue(sealedReport, status, task.monotonic) ||
      this.#channels.some(({ sealed }, index) => hasNews(sealed, next[index]!, isAwaited));
    for (const channel of this.#channels)
      if (channel.handle?.signal.aborted === false)
        channel.history = channel.handle.history ?? channel.history;
    const hasScanned = this.coverage!.seal();
    if (!hasMoved && !hasScanned && outputs.size === 0 && changes.length === 0) return undefined;
    for (const [index, channel] of this.#channels.entries()) channel.sealed = next[index];
    this.#reportTimer.reset();
    const waiting = this.subtopology.stores.filter(isQueue).flatMap(({ name }) => {
      const progress = task.stores.get(name)?.progress;
      return progress !== undefined && progress.head < progress.sequence ? name : [];
    });
    const metadata = { stores, checksums, ...(waiting.length > 0 && { waiting }) };
    const offsets = this.#channels.map(({ place, history }, index) => {
      const { offset, progress } = next[index]!;
      const { topicId, leaderEpoch } = place;
      const coverage = this.coverage!.describe(place.topic);
      const position = formatShortPosition({ ...history, offset: progress.cursor?.end ?? offset });
      return [place, { offset, topicId, leaderEpoch, position, ...metadata, ...coverage, progress }] as const;
    });
    const onCommitted = (): void => {
      this.hasTentativeStart = false;
    };
    return { outputs, changes, offsets, onCommitted };
  }

  #channelOf(topic: string): Channel | undefined {
    return this.#channels.find(({ place }) => place.topic === topic);
  }
}

/** @param isAwaited whether the task's times matter. The other tasks disregard those of an idle one. */
function hasNews(sealed: Sealed | undefined, next: Sealed, isAwaited: boolean): boolean {
  const describe = ({ offset, progress: { time, times, holds, due, isBusy, cursor } }: Sealed): string =>
    JSON.stringify([offset, holds, due, isBusy, cursor, isAwaited && [time, times]]);
  return sealed === undefined || describe(sealed) !== describe(next);
}
