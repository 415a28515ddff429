// Compares the outputs of a generated case with those of Kafka Streams, apart from the intended differences.
// docs/guides/streams/kafka-streams.md explains each of them.
//
// A difference is accepted only if a model of the node's input shows that its situation has occurred. From
// then on, the node and those after it have other state than in Kafka Streams, so only the others are
// compared.

import type { Case, CaseNode, Outputs } from './generated-cases.ts';

/** The outputs of Kafka Streams for the first seeds, as a JSON array. */
export const RECORDED_CASES = new URL('recorded-cases.json.gz', import.meta.url);

type Difference =
  | 'a closed session is extended'
  | 'a join receives a record after its window'
  | 'a match has expired one millisecond early'
  | 'a record without a match is emitted later'
  | 'a foreign-key join repeats a tombstone';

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
) => Difference | undefined;

/** The other differences affect only the nodes that receive the results. */
const CHANGES_STATE: ReadonlySet<Difference> = new Set([
  'a closed session is extended',
  'a join receives a record after its window',
  'a match has expired one millisecond early',
]);

export function compareWithKafka({ nodes }: Case, ours: Outputs, theirs: Outputs): Comparison {
  const models = nodes.map(createModel);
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
    const isUnmatched = ({ key, value }: Line): boolean => key !== 'null' && /^\(null,|,null\)$/.test(value);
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
