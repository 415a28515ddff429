// The event time of one task. It merges the inputs, and moves the operators' clocks between their records.
//
// An application must give the same results live and in a backlog. Live, a click of 10:02 finds the user's
// row of 10:01, and the window that ends at 10:03 closes before the next click. In a backlog, all records are
// available at once, and fetches return them in any order:
//
//   users    10:01          10:04
//   clicks        10:02              10:05
//   due                10:03
//
// The timeline replays them as they happened: the row, the click, the window, the row, the click. An input
// without a record is the hard case, because its next record may be the earliest. The task waits until it
// knows otherwise: from a fetch for an ordinary topic, and from a survey for a link (time/survey.ts).
//
//   inputs --> the earliest record --> may no input have an earlier one? --> windows and timers that are
//                                                                            due before it --> the record
//
// Invariants:
// - The order time never decreases, and stops at each time at which a window or a timer is due. Results
//   therefore have the same order time, whichever other keys the task has.
// - At the same order time, windows and timers come first, then tables, and then streams.

import type { TopicPartition } from '@moldau/client';
import { InternalLimit, invariant } from '@moldau/primitives';
import type { TaskStatus } from '../api/application.ts';
import { hasExactHolds, type Links } from '../topology/links.ts';
import { SendWindow } from '../time/send-window.ts';
import type { InputProgress, Survey } from '../time/survey.ts';
import {
  areAllAt,
  capAtOrder,
  earliestOf,
  formatTimes,
  NO_TIME,
  TIME_HEADER,
  type Times,
  UNLIMITED_TIMES,
} from '../topology/times.ts';
import { ancestorsOf, reach } from '../topology/ancestors.ts';
import type { Flow, Node, Operator, OperatorClock, Output, Receiver } from '../topology/node.ts';
import { InputFlow, type WallClock } from './input-flow.ts';
import { type Input, LinkInput, PlainInput, type TaskMark } from './input.ts';

interface TimelineOptions {
  readonly links: Links;
  readonly ordering: 'time' | 'arrival';
  readonly quietTopicTimeout: number;
  readonly clock: WallClock;
  readonly partition: number;
  /** The number of tasks of the subtopology. */
  readonly taskCount: number;
  readonly inputs: readonly Input[];
  /** Each operator comes after those that feed it. */
  readonly operators: ReadonlyMap<Node, Operator>;
}

/** The operators and inputs from which records flow into some nodes. */
interface Upstream {
  readonly inputs: readonly Input[];
  readonly holders: readonly Operator[];
}

interface WrittenLink extends Upstream {
  /** Undefined if the readers do not sort the link. */
  readonly window: SendWindow | undefined;
  readonly isRepartition: boolean;
  /** Whether the records can be changes of a table, which must keep the order in which they were written. */
  readonly hasChanges: boolean;
}

/** The input whose record is next, `due` if an operator has work before it, or else `waiting`. */
type NextStep = Input | 'due' | 'waiting';

/** `now` if records wait for a survey, and `periodic` if only windows and timers do. */
export type SurveyNeed = 'now' | 'periodic' | 'none';

/** How far all writers of a link together may be ahead of its readers, in bytes of memory. */
const SEND_WINDOW_BYTES = new InternalLimit('streams.send-window-bytes', 32 * 1024 * 1024, [20_000]);
/** A time in which a healthy instance completes a fetch and a periodic survey. */
const CONFIRMATION_MS = 2000;
/** Most records of an ordered input share these headers, which saves formatting and allocating their own. */
const AT_TIMESTAMP = [[TIME_HEADER, new Uint8Array(0)]] as const;

export class Timeline {
  /** The order time of the current record or result. */
  time = NO_TIME;
  readonly #options: TimelineOptions;
  readonly #inputs: readonly Input[];
  readonly #linkInputs: readonly LinkInput[];
  readonly #plainInputs: readonly PlainInput[];
  /** The tables that other producers write, unless records are processed as they arrive. */
  readonly #tables: readonly PlainInput[];
  readonly #clocks: readonly OperatorClock[];
  /** The inputs that move a clock. */
  readonly #timedInputs: readonly Input[];
  /** Those of them that follow their topic while they are quiet. */
  readonly #passableInputs: readonly PlainInput[];
  readonly #flows = new Map<Receiver, Flow>();
  readonly #written = new Map<string, WrittenLink>();
  readonly #windows: readonly SendWindow[];
  /** The input for which the earliest record waits. */
  #awaited: Input | undefined;
  #records = 0;

  constructor(options: TimelineOptions) {
    const { links, inputs, operators, taskCount } = options;
    this.#options = options;
    this.#inputs = inputs;
    this.#linkInputs = inputs.filter((input) => input instanceof LinkInput);
    this.#plainInputs = inputs.filter((input) => input instanceof PlainInput);
    this.#tables = this.#plainInputs.filter(
      ({ source }) => source.kind === 'table' && options.ordering === 'time',
    );
    const timed = [...operators.keys()].filter((node) => operators.get(node)!.clock !== undefined);
    this.#clocks = timed.map((node) => operators.get(node)!.clock!);
    this.#timedInputs = this.#upstreamOf(timed).inputs;
    for (const node of timed) this.flowInto(node);
    this.#passableInputs = this.#timedInputs
      .filter((input) => input instanceof PlainInput)
      .filter(({ source }) => options.ordering === 'time' && source.kind === 'stream');
    for (const [topic, { writers, isFeedback, isRepartition }] of links) {
      const upstream = this.#upstreamOf(writers);
      const window = isFeedback ? undefined : new SendWindow(SEND_WINDOW_BYTES.value / taskCount);
      const hasChanges = reach(writers, parentsUnlessMerged).some((node) => 'roots' in node);
      if (upstream.inputs.length > 0)
        this.#written.set(topic, { ...upstream, window, isRepartition, hasChanges });
    }
    this.#windows = [...this.#written.values()].flatMap(({ window }) => window ?? []);
  }

  /** Whether other tasks read what this one writes, and so wait for its times. */
  get isWriter(): boolean {
    return this.#written.size > 0;
  }

  /** Whether the task is too far ahead of the readers of a link. */
  get isPaused(): boolean {
    for (const window of this.#windows) if (window.isFull) return true;
    return false;
  }

  get surveyNeed(): SurveyNeed {
    if (this.#windows.some((window) => window.needsAcknowledgment)) return 'now';
    if (this.#linkInputs.length === 0) {
      const soon = Math.min(this.#options.clock.latestEventTime + CONFIRMATION_MS, Number.MAX_VALUE);
      return this.#passableInputs.length > 0 && this.#isResultHeld(soon) ? 'periodic' : 'none';
    }
    if (this.#inputs.some(({ size }) => size > 0) || this.#linkInputs.some(({ hasNews }) => hasNews))
      return 'now';
    if (this.#clocks.every(({ nextDue }) => nextDue === Infinity)) return 'none';
    return this.#linkInputs.some(({ isUnsettled }) => isUnsettled) ? 'now' : 'periodic';
  }

  /** The empty inputs whose high watermarks a record needs. See runtime/input-ends.ts. */
  get awaitedInputs(): (TopicPartition & { readonly input: PlainInput })[] {
    const isAwaitedBy = (input: PlainInput, other: Input): boolean =>
      other.first !== undefined && this.#earliestBefore(other, input) === -Infinity;
    return this.#plainInputs
      .filter((input) => input.size === 0 && !input.isBehind)
      .filter((input) => this.#inputs.some((other) => isAwaitedBy(input, other)))
      .map((input) => ({ topic: input.source.topic, partition: this.#options.partition, input }));
  }

  /** Take it before a survey begins, and pass it to `applySurvey()`. */
  get mark(): TaskMark {
    return { time: this.time, records: this.#records };
  }

  /** The task's watermark, and the partition that keeps it behind the records that have arrived. */
  get status(): Pick<TaskStatus, 'watermark' | 'heldBy' | 'heldBecause'> {
    const slowest = this.#timedInputs.toSorted((a, b) => a.watermark - b.watermark)[0];
    const watermark = Math.min(this.#maxWatermark(this.#timedInputs), slowest?.watermark ?? Infinity);
    return { ...(watermark > NO_TIME && { watermark }), ...this.#findHolder(slowest) };
  }

  flowInto(node: Receiver): Flow {
    const { clock, links, quietTopicTimeout } = this.#options;
    const upstream = this.#upstreamOf([node]);
    const isExact = hasExactHolds(node, links);
    const times = (tolerance = 0): Times => this.#timesOf(upstream, isExact ? tolerance : 0);
    const flow = this.#flows.get(node) ?? new InputFlow(upstream.inputs, times, clock, quietTopicTimeout);
    this.#flows.set(node, flow);
    return flow;
  }

  /**
   * Moves the time as far as the inputs allow. Their first records must be decoded.
   *
   * @param latest the time that the task does not pass
   */
  advance(latest: number): NextStep {
    if (this.#pollClocks()) return 'due';
    if (this.isPaused) return 'waiting';
    this.#awaited = undefined;
    let next: Input | undefined;
    for (const input of this.#inputs)
      if (input.first !== undefined && (next === undefined || input.order < next.order)) next = input;
    if (next === undefined)
      return this.#moveTo(Math.min(this.#timeWithoutRecords(), latest)) ? 'due' : 'waiting';
    // The order time of a link's record has passed the wall clock of its writer.
    const order = next instanceof LinkInput ? next.order : Math.min(next.order, latest);
    let limit = order;
    // At the same order time, the input that is listed first wins, as a table does over a stream.
    let winsTies = true;
    for (const input of this.#inputs) {
      if (input === next) winsTies = false;
      if (input === next || input.first !== undefined) continue;
      const earliest = this.#earliestBefore(next, input);
      const canPrecede = earliest < order || (winsTies && earliest === order);
      if (canPrecede) this.#awaited = input;
      limit = Math.min(limit, earliest);
    }
    if (this.#moveTo(Math.min(limit, latest))) return 'due';
    return this.#awaited === undefined ? next : 'waiting';
  }

  /** Adds the times to a record for a link. */
  stamp(topic: string, output: Output): Output {
    const link = this.#written.get(topic);
    if (link === undefined) return output;
    const { timestamp, headers } = output;
    const held = this.#timesOf(link);
    // A record that has bypassed a `mapAsync()` must not precede the rows of its time.
    const earliest = link.hasChanges ? NO_TIME : Math.min(this.time, timestamp ?? NO_TIME);
    const times = capAtOrder(held.order < earliest ? { ...held, order: earliest } : held);
    const added =
      link.isRepartition && areAllAt(times, timestamp)
        ? AT_TIMESTAMP
        : ([[TIME_HEADER, formatTimes(times)]] as const);
    return { ...output, headers: headers ? [...headers, ...added] : added };
  }

  countOutput(topic: string, bytes: number): void {
    this.#written.get(topic)?.window?.add(this.time, bytes);
  }

  /** Call it before each input record is processed. */
  noteRecord(): void {
    this.#records++;
    for (const input of this.#linkInputs) input.setTaskRecords(this.#records);
  }

  applySurvey(survey: Survey, task: TaskMark): void {
    const { partition } = this.#options;
    for (const input of this.#linkInputs) {
      const { topic } = input.source;
      input.addBound({
        ...survey.outlookOf(topic),
        end: survey.endOf(topic, partition),
        takenAt: survey.takenAt,
        task,
      });
    }
    for (const input of this.#plainInputs)
      input.observeHighWatermark(survey.endOf(input.source.topic, partition), survey.takenAt);
    for (const table of this.#tables)
      table.surveyed = { ...table.surveyed, end: survey.endOf(table.source.topic, partition) };
    // The watermark of a table that is unreachable does not show that it can have unread rows.
    const isConfirmed = this.#timedInputs.every(
      ({ confirmedAt }) => confirmedAt >= survey.takenAt - CONFIRMATION_MS,
    );
    for (const input of this.#passableInputs) {
      const { topic } = input.source;
      input.surveyed = {
        end: survey.endOf(topic, partition),
        followed: isConfirmed ? survey.quietnessOf(topic, partition).followed : NO_TIME,
        highestOfTopic: survey.highestOf(topic),
      };
    }
    // This starts the wait for a quiet topic in all operators. Otherwise, each of a chain would add its own.
    for (const flow of this.#flows.values()) flow.watermark(NO_TIME);
    for (const [topic, { window }] of this.#written)
      window?.acknowledge(survey.processedTimeOf(topic, partition));
  }

  restore(input: Input, progress: InputProgress): void {
    this.time = Math.max(this.time, progress.time);
    if (progress.newest !== undefined) input.newest = [...progress.newest];
    input.restore(progress);
  }

  /** @param isBusy whether an operator has yet to finish the work for a processed record */
  progressOf(input: Input, isBusy: boolean): InputProgress {
    const holds: [link: string, times: [watermark: number, ceiling: number]][] = [];
    let order = this.time;
    for (const [topic, { inputs, holders }] of this.#written) {
      if (!inputs.includes(input)) continue;
      const held = holders.map((holder) => holder.hold!()).reduce(earliestOf, UNLIMITED_TIMES);
      order = Math.min(order, held.order);
      if (held.ceiling < Infinity) holds.push([topic, [held.watermark, held.ceiling]]);
    }
    const { isWriter } = this;
    const due = this.#nextDue();
    const { cursor } = input;
    return {
      time: this.time,
      highest: input.highest,
      ...(input.newest[0] > NO_TIME && { newest: [...input.newest] as const }),
      times: formatTimes(capAtOrder({ order, watermark: input.watermark, ceiling: input.ceiling })),
      ...(holds.length > 0 && { holds: Object.fromEntries(holds) }),
      ...(isWriter && due < Infinity && { due }),
      ...(isWriter && isBusy && { isBusy }),
      ...(isWriter && input instanceof PlainInput && input.hasTransactions && { hasTransactions: true }),
      ...(cursor && { cursor }),
    };
  }

  /** Returns the lowest order time that an empty input can still put before the first record of `next`. */
  #earliestBefore(next: Input, empty: Input): number {
    if (!(empty instanceof PlainInput)) return empty.earliestOrder(next.firstSeenAt);
    const isHidden = canHideRows(empty, next) && this.#tables.includes(empty);
    return isHidden ? -Infinity : empty.earliestOrder(next.firstFetchedAt);
  }

  /** @param slowest the input with the lowest watermark among those that move a clock */
  #findHolder(slowest: Input | undefined): Pick<TaskStatus, 'heldBy' | 'heldBecause'> {
    for (const [topic, { window }] of this.#written)
      if (window?.isFull === true) return { heldBy: topic, heldBecause: 'readers' };
    const nameOf = (input: Input): string =>
      (input instanceof LinkInput ? input.heldBy : undefined) ??
      `${input.source.topic}-${this.#options.partition}`;
    const awaited =
      this.#awaited ?? this.#linkInputs.find(({ size, first }) => size > 0 && first === undefined);
    if (awaited !== undefined) return { heldBy: nameOf(awaited), heldBecause: 'lag' };
    const reached = Math.max(
      ...this.#timedInputs.map(({ highest, followed }) => Math.max(followed, Math.min(this.time, highest))),
    );
    // Partitions rarely end at the same time, and a timeout passes a quiet one. Only results matter.
    if (slowest !== undefined && slowest.watermark < reached && this.#isResultHeld(reached))
      return { heldBy: nameOf(slowest), heldBecause: reasonOf(slowest) };
    if (slowest !== undefined && this.#needsRecord(reached))
      return { heldBy: `${slowest.source.topic}-${this.#options.partition}`, heldBecause: 'processor' };
    const behind = this.#passableInputs.find(
      ({ size, isBehind, watermark, surveyed: { highestOfTopic } }) =>
        size === 0 && !isBehind && watermark < highestOfTopic && this.#isResultHeld(highestOfTopic),
    );
    return behind === undefined ? {} : { heldBy: nameOf(behind), heldBecause: reasonOf(behind) };
  }

  /** Whether a window, a timer or a sorted record would be due if no input held the watermark back. */
  #isResultHeld(reached: number): boolean {
    return this.#clocks.some(({ nextDue }) => nextDue <= reached);
  }

  /** Whether a result after a processor would be due if its operator had received a later record. */
  #needsRecord(reached: number): boolean {
    return this.#options.operators
      .values()
      .some(
        (operator) =>
          operator.clock?.needsRecord === true &&
          operator.clock.nextDue <= reached &&
          (operator.hold?.().watermark ?? Infinity) < Infinity,
      );
  }

  #upstreamOf(nodes: readonly Receiver[]): Upstream {
    const ancestors = ancestorsOf(nodes);
    const operators = ancestors.flatMap((node) => this.#options.operators.get(node) ?? []);
    return {
      inputs: this.#inputs.filter((input) => ancestors.some(({ source }) => source === input.source)),
      holders: operators.filter((operator) => operator.hold !== undefined),
    };
  }

  /** A quiet partition can follow its topic beyond the order time, which only the task's records move. */
  #maxWatermark(inputs: readonly Input[]): number {
    let { time } = this;
    for (const { followed } of inputs) time = Math.max(time, followed);
    return time;
  }

  /**
   * A result that is held back needs no grace period, because its time is known. The watermark passes it by
   * `tolerance`. A window after a window would otherwise stay open until the following one has closed too.
   */
  #timesOf({ inputs, holders }: Upstream, tolerance = 0): Times {
    const maxWatermark = this.#maxWatermark(inputs);
    let watermark = maxWatermark;
    let ceiling = Infinity;
    for (const input of inputs) {
      watermark = Math.min(watermark, input.watermark);
      ceiling = Math.min(ceiling, input.ceiling);
    }
    let times: Times = { order: this.time, watermark, ceiling };
    for (const holder of holders) times = earliestOf(times, holder.hold!());
    if (tolerance === 0 || times.watermark === maxWatermark || times.watermark === NO_TIME) return times;
    watermark = Math.min(maxWatermark, times.watermark + tolerance);
    for (const { inputWatermark } of inputs) watermark = Math.min(watermark, inputWatermark);
    return { order: times.order, watermark, ceiling: times.ceiling };
  }

  /** Returns the time that the writers of the links have reached, or that of a record from the future. */
  #timeWithoutRecords(): number {
    // A survey is only comparable with what is known about the other inputs at the same moment.
    const seenAt = Math.max(-Infinity, ...this.#linkInputs.map(({ confirmedAt }) => confirmedAt));
    const earliest = Math.min(...this.#inputs.map((input) => input.earliestOrder(seenAt)));
    return earliest < Infinity ? earliest : Math.max(...this.#inputs.map(({ highest }) => highest));
  }

  /** Returns true if the time has stopped early, or at `limit`, because an operator has work to do. */
  #moveTo(limit: number): boolean {
    while (this.time < limit) {
      const next = Math.min(limit, this.#nextDue());
      invariant(next > this.time, 'the order time does not advance');
      this.time = next;
      if (this.#pollClocks()) return true;
    }
    return false;
  }

  #nextDue(): number {
    let due = Infinity;
    for (const { nextDue } of this.#clocks) if (nextDue > this.time) due = Math.min(due, nextDue);
    return due;
  }

  #pollClocks(): boolean {
    const maxWatermark = this.#maxWatermark(this.#passableInputs);
    for (const clock of this.#clocks) if (clock.poll(maxWatermark)) return true;
    return false;
  }
}

/** A merge does not keep the order of a table's changes, which can reach it through both of its parents. */
function parentsUnlessMerged({ label, parents }: Node): readonly Node[] {
  return label === 'merge' ? [] : parents;
}

/** Returns why an input's watermark is behind the task's time. */
function reasonOf(input: Input): NonNullable<TaskStatus['heldBecause']> {
  if (input.ceiling > input.watermark) return 'quiet';
  return input instanceof LinkInput && input.isHeldByResults ? 'results' : 'lag';
}

/** Returns whether a table can have unread rows from the transaction of a stream's first record. */
function canHideRows(table: PlainInput, stream: Input): boolean {
  return stream.hasTransactions && stream.firstSeenAt > table.completeAt;
}
