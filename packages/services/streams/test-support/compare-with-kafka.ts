// Compares the outputs of a generated case with those of Kafka Streams, apart from the intended differences.
// docs/guides/streams/kafka-streams.md explains each of them.
//
// A difference is accepted only if a model of the node's input shows that its situation has occurred. From
// then on, the node and those after it have other state than in Kafka Streams, so only the others are
// compared.

import type { Case, CaseNode, Ordering, Outputs } from './generated-cases.ts';

/** The outputs of Kafka Streams for the first seeds, as a JSON array. */
export const RECORDED_CASES = new URL('recorded-cases.json.gz', import.meta.url);

type Difference =
  | 'a closed session is extended'
  | 'a join receives a record after its window'
  | 'a match has expired one millisecond early'
  | 'a record without a match is emitted later'
  | 'a foreign-key join repeats a tombstone'
  // These occur only with the default ordering.
  | 'the watermark decides whether a record is late'
  | 'the watermark decides when a result is emitted'
  | 'a record is older than a change of its table'
  | 'delayed results are sorted';

interface Comparison {
  /** The number of output records that were equal. */
  readonly equalRecords: number;
  readonly differences: ReadonlySet<Difference>;
  /** The first difference that is not intended. */
  readonly violation: string | undefined;
}

interface Line {
  readonly key: string;
  readonly value: string;
  readonly timestamp: number;
}

/** Receives the records of one step, and returns the difference that can apply from now on. */
type Model = (
  parents: readonly (readonly Line[])[],
  ours: readonly Line[],
  theirs: readonly Line[],
  step: number,
) => Difference | undefined;

/** The number of an aggregate that is `count()`. */
const COUNT = 0;
/** The other differences affect only the nodes that receive the results. */
const CHANGES_STATE: ReadonlySet<Difference> = new Set([
  'a closed session is extended',
  'a join receives a record after its window',
  'a match has expired one millisecond early',
  'the watermark decides whether a record is late',
  'delayed results are sorted',
]);

export function compareWithKafka(
  generated: Case,
  ordering: Ordering,
  ours: Outputs,
  theirs: Outputs,
): Comparison {
  const { nodes } = generated;
  const models = nodes.map((node) =>
    ordering === 'time' ? createTimeModel(generated, node) : createModel(node),
  );
  const differences = new Set<Difference>();
  const diverged = new Set<number>();
  let equalRecords = 0;
  for (const step of theirs.keys()) {
    const linesOf = (outputs: Outputs, node: number): Line[] =>
      outputs[step]!.flatMap((line) => {
        const [, index, key = '', value = '', timestamp] = /^(\d+) ([^=]*)=(.*)@(\d+)$/.exec(line)!;
        return Number(index) === node ? { key, value, timestamp: Number(timestamp) } : [];
      });
    for (const [index, node] of nodes.entries()) {
      if (node.from.some((parent) => diverged.has(parent))) diverged.add(index);
      if (diverged.has(index)) continue;
      const [actual, expected] = [linesOf(ours, index), linesOf(theirs, index)];
      const difference = models[index]?.(
        node.from.map((parent) => linesOf(theirs, parent)),
        actual,
        expected,
        step,
      );
      if (JSON.stringify(actual) === JSON.stringify(expected)) equalRecords += actual.length;
      else if (difference === undefined) {
        const violation = `input ${step}, node ${index} (${node.op}): ${JSON.stringify({ actual, expected })}`;
        return { equalRecords, differences, violation };
      } else {
        differences.add(difference);
        if (CHANGES_STATE.has(difference)) diverged.add(index);
        else for (const [child, { from }] of nodes.entries()) if (from.includes(index)) diverged.add(child);
      }
    }
  }
  return { equalRecords, differences, violation: undefined };
}

function createModel({ op, n }: CaseNode): Model | undefined {
  if (op === 'session') return sessionModel(n[0]!, n[1]!);
  if (op === 'joinStream') return joinModel(n[0]!, n[1]!, n[2]!, n[3]!);
  return op === 'foreignKeyJoin' ? foreignKeyModel() : undefined;
}

/** Adds the differences of the default ordering to those of `createModel()`. */
function createTimeModel(generated: Case, node: CaseNode): Model | undefined {
  const followsDelay = node.from
    .flatMap((index) => upstreamOf(generated, index))
    .some((index) => delaysResults(generated.nodes[index]!));
  if (dependsOnOrder(node) && followsDelay) return sortModel();
  if (node.op === 'joinTable') return tableJoinModel();
  if (['window', 'session', 'joinStream'].includes(node.op))
    return watermarkModel(generated, node, followsDelay);
  return createModel(node);
}

/** Returns the index of a node, and those of the nodes whose records flow into it. */
function upstreamOf(generated: Case, index: number): number[] {
  const { op, from } = generated.nodes[index]!;
  const flowing = op === 'joinTable' || op === 'joinGlobal' ? from.slice(0, 1) : from;
  return [index, ...flowing.flatMap((parent) => upstreamOf(generated, parent))];
}

function dependsOnOrder(node: CaseNode): boolean {
  const { op, n } = node;
  if (op === 'aggregate') return n[0] !== COUNT;
  if (op === 'window' || op === 'session') return delaysResults(node) && n.at(-1) !== COUNT;
  return op === 'toTable';
}

function delaysResults({ op, n }: CaseNode): boolean {
  return op === 'joinStream' || (op === 'window' && n[3] === 1) || (op === 'session' && n[2] === 1);
}

/** A sort changes when its operator emits, but emits nothing without having received a record. */
function sortModel(): Model {
  let hasRecords = false;
  return ([records = []]) => {
    hasRecords ||= records.length > 0;
    return hasRecords ? 'delayed results are sorted' : undefined;
  };
}

function tableJoinModel(): Model {
  const changedAt = new Map<string, number>();
  return ([records = [], changes = []]) => {
    for (const { key, timestamp } of changes)
      changedAt.set(key, Math.max(timestamp, changedAt.get(key) ?? 0));
    return records.some(({ key, timestamp }) => timestamp < (changedAt.get(key) ?? 0))
      ? 'a record is older than a change of its table'
      : undefined;
  };
}

/**
 * While the watermark is Kafka Streams' stream time, everything must be equal. While the records are in
 * order, only the moment of a final result or of a record without a match may differ.
 */
function watermarkModel(generated: Case, node: CaseNode, followsDelay: boolean): Model {
  const base = createModel(node);
  const upstream = node.from.flatMap((index) => upstreamOf(generated, index));
  const sources = upstream.filter((index) => generated.nodes[index]!.from.length === 0);
  // An open session holds the watermark back for its tombstone.
  const isHeldBack = followsDelay || upstream.some((index) => generated.nodes[index]!.op === 'session');
  let isStreamTime = !isHeldBack && sources.length === 1 && generated.nodes[sources[0]!]!.op === 'stream';
  let isInOrder = true;
  let highest = -1;
  let streamTime = -1;
  const emitted = { ours: [] as string[], theirs: [] as string[] };
  return (parents, ours, theirs, step) => {
    const [source, , , timestamp] = generated.inputs[step]!;
    if (sources.includes(source)) highest = Math.max(highest, timestamp);
    for (const record of parents.flat()) {
      isInOrder &&= record.timestamp >= highest;
      if (isComplete(record)) streamTime = Math.max(streamTime, record.timestamp);
    }
    isStreamTime &&= streamTime === highest;
    const isHeld = node.op === 'joinStream' ? isUnmatched : () => delaysResults(node);
    const select = (lines: readonly Line[], held: boolean): string[] =>
      lines.filter((line) => isHeld(line) === held).map((line) => JSON.stringify(line));
    emitted.ours.push(...select(ours, true));
    emitted.theirs.push(...select(theirs, true));
    const difference = base?.(parents, ours, theirs, step);
    if (isStreamTime || (difference !== undefined && CHANGES_STATE.has(difference))) return difference;
    if (!isInOrder) return 'the watermark decides whether a record is late';
    const [fewer, more] = [emitted.ours, emitted.theirs].sort((a, b) => a.length - b.length);
    const isDelay = fewer!.every((line) => more!.includes(line));
    return isDelay && select(ours, false).join() === select(theirs, false).join()
      ? 'the watermark decides when a result is emitted'
      : undefined;
  };
}

const isUnmatched = ({ key, value }: Line): boolean => key !== 'null' && /^\(null,|,null\)$/.test(value);
const isComplete = ({ key, value }: Line): boolean => key !== 'null' && value !== 'null';

function sessionModel(gap: number, grace: number): Model {
  let sessions: { key: string; start: number; end: number }[] = [];
  let time = -1;
  let difference: Difference | undefined;
  return ([records = []]) => {
    for (const { key, timestamp } of records.filter(isComplete)) {
      time = Math.max(time, timestamp);
      const near = sessions.filter(
        (each) => each.key === key && each.start - gap <= timestamp && timestamp <= each.end + gap,
      );
      const end = Math.max(timestamp, ...near.map((each) => each.end));
      if (end + gap + grace < time) continue;
      if (near.some((each) => each.end + gap + grace < time)) difference = 'a closed session is extended';
      const start = Math.min(timestamp, ...near.map((each) => each.start));
      sessions = [...sessions.filter((each) => !near.includes(each)), { key, start, end }];
    }
    return difference;
  };
}

function joinModel(kind: number, before: number, after: number, grace: number): Model {
  let time = -1;
  let difference: Difference | undefined;
  /** The records without a match that Kafka Streams has yet to emit. */
  const pending: string[] = [];
  const stored: [Line[], Line[]] = [[], []];
  return (parents, ours, theirs) => {
    for (const [side, records] of parents.entries())
      for (const record of records) {
        time = Math.max(time, record.timestamp);
        // Kafka Streams disregards the grace period for a record that it may emit without a match.
        const allowance = kind > side ? 0 : grace;
        if (isComplete(record) && record.timestamp + (side === 0 ? after : before) + allowance < time)
          difference = 'a join receives a record after its window';
        if (!isComplete(record)) continue;
        stored[side]!.push(record);
        const others = stored[1 - side]!;
        const expired = Math.max(...others.map(({ timestamp }) => timestamp)) - before - after - grace;
        const isInWindow = record.timestamp - (side === 0 ? before : after) <= expired;
        if (isInWindow && others.some(({ key, timestamp }) => key === record.key && timestamp === expired))
          difference ??= 'a match has expired one millisecond early';
      }
    if (difference !== undefined) return difference;
    const matches = (lines: readonly Line[]): string =>
      JSON.stringify(lines.filter((line) => !isUnmatched(line)));
    const isDue = ({ value, timestamp }: Line): boolean =>
      timestamp + (value.startsWith('(null,') ? before : after) + grace < time;
    pending.push(...ours.filter(isUnmatched).map((line) => JSON.stringify(line)));
    const isOurs = (line: Line): boolean => {
      const index = pending.indexOf(JSON.stringify(line));
      return index >= 0 && pending.splice(index, 1).length === 1;
    };
    const isDelay = theirs.filter(isUnmatched).every(isOurs) && ours.filter(isUnmatched).every(isDue);
    return isDelay && matches(ours) === matches(theirs)
      ? 'a record without a match is emitted later'
      : undefined;
  };
}

function foreignKeyModel(): Model {
  const present = new Set<string>();
  return (_, ours, theirs) => {
    const effective = theirs.filter(({ key, value }) =>
      value === 'null' ? present.delete(key) : present.add(key),
    );
    return JSON.stringify(effective) === JSON.stringify(ours)
      ? 'a foreign-key join repeats a tombstone'
      : undefined;
  };
}
