// Generates topologies and out-of-order inputs, and runs them with the test driver. test/features/streams/
// Oracle.java runs the same cases with Kafka Streams' TopologyTestDriver.
//
// A topology is a tree, so each record takes one path. The results then do not depend on the order in which
// a driver reads the repartition topics. Every node also writes its records to its own output topic.

import { nullable, string, topic } from '@moldau/client';
import { SeededRandom } from '@moldau/runtime/simulated';
import { type GlobalTable, type Stream, type Table, testDriver, type Windowed } from '../src/index.ts';

/** `from` has the indexes of the parents, and `n` the operator's numbers. */
export interface CaseNode {
  readonly op: string;
  readonly from: readonly number[];
  readonly n: readonly number[];
}

type CaseInput = readonly [node: number, key: string | null, value: string | null, timestamp: number];

export interface Case {
  readonly nodes: readonly CaseNode[];
  readonly inputs: readonly CaseInput[];
}

/** For each input, the records that each node has emitted, as `NODE KEY=VALUE@TIMESTAMP`. */
export type Outputs = readonly (readonly string[])[];

export type Ordering = (typeof ORDERINGS)[number];

export const ORDERINGS = ['arrival', 'time'] as const;
const KEYS = ['a', 'b', 'c'];
const [INNER, LEFT, OUTER] = [0, 1, 2];

export function generateCase(seed: number): Case {
  const random = new SeededRandom(seed);
  const nodes: CaseNode[] = [];
  const int = (bound: number): number => random.integer(bound);
  const add = (op: string, from: number[] = [], ...n: number[]): number => nodes.push({ op, from, n }) - 1;
  const choose = (...options: (() => number)[]): number => options[int(options.length)]!();
  const stream = (depth: number): number => {
    if (depth === 0) return add('stream');
    const parent = (): number => stream(depth - 1);
    const other = (): number => stream(int(depth));
    const size = 1 + int(10);
    return choose(
      () => add(['filter', 'mapValues', 'flatMapValues', 'branch'][int(4)]!, [parent()]),
      () => add(['selectKey', 'map', 'flatMap'][int(3)]!, [parent()]),
      () => add('merge', [parent(), other()]),
      () => add('toStream', [table(depth - 1)]),
      () => add('toStream', [table(depth)]),
      () =>
        add('window', [parent()], size, random.chance(0.5) ? size : 1 + int(size), int(8), int(2), int(3)),
      () => add('session', [parent()], 1 + int(6), int(8), int(2), int(3)),
      () => add('joinTable', [parent(), table(int(depth))], int(2)),
      () => add('joinGlobal', [parent(), add('global')], int(2)),
      () =>
        add('joinStream', [parent(), other()], int(3), size, random.chance(0.5) ? size : int(10), int(15)),
    );
  };
  const table = (depth: number): number => {
    if (depth === 0) return add('table');
    const parent = (): number => table(depth - 1);
    return choose(
      () => add(['tableFilter', 'tableMapValues'][int(2)]!, [parent()]),
      () => add('toTable', [stream(depth - 1)]),
      () => add('aggregate', [stream(depth - 1)], int(3)),
      () => add('tableAggregate', [parent()], int(3)),
      () => add('tableJoin', [parent(), table(int(depth))], int(3)),
      () => add('foreignKeyJoin', [add('table'), parent()], int(2)),
    );
  };
  stream(1 + int(3));

  const sources = nodes.flatMap(({ from }, index) => (from.length === 0 ? index : []));
  const disorder = [0, 3, 8, 25][int(4)]!;
  let time = int(30);
  const inputs = Array.from({ length: 10 + int(30) }, (): CaseInput => {
    time += random.chance(0.05) ? int(40) : int(4);
    const node = sources[int(sources.length)]!;
    const key = random.chance(0.03) ? null : KEYS[int(KEYS.length)]!;
    const value = random.chance(nodes[node]!.op === 'stream' ? 0.03 : 0.2) ? null : String(int(100));
    return [node, key, value, Math.max(0, time - int(disorder + 1))];
  });
  return { nodes, inputs };
}

type Text = string | null;

const textTopic = (name: string) => topic(name, { key: nullable(string()), value: nullable(string()) });
const hash = (text: Text): number =>
  Array.from(text ?? '').reduce((sum, each) => sum + each.charCodeAt(0), 0);
/** Null for every seventh value. */
const keyOf = (value: Text): Text => (hash(value) % 7 === 0 ? null : KEYS[hash(value) % KEYS.length]!);
const digit = (value: Text): string => String(hash(value) % 10);
const pair = (left: Text, right: Text): string => `(${left},${right})`;
const append = (aggregate: Text, value: Text): string => (aggregate ?? '') + digit(value);
const concat = (earlier: Text, later: Text): string => `${earlier}${later}`;
const remove = (aggregate: string, value: string): string => `${aggregate}-${digit(value)}`;

export async function runCase(
  { nodes, inputs }: Case,
  ordering: Ordering,
  cacheBytes?: number,
): Promise<Outputs> {
  const driver = testDriver({ partitions: 1, ordering, ...(cacheBytes && { cacheBytes }) });
  const built: unknown[] = [];
  for (const [index, node] of nodes.entries()) {
    const source = textTopic(`in-${index}`);
    const method = node.op === 'global' ? 'globalTable' : node.op;
    const result = (built[index] =
      node.from.length === 0
        ? (driver[method as 'stream'](source) as unknown)
        : build(node, `n${index}`, built));
    if (node.op !== 'global') (result as Stream<Text, Text>).to(textTopic(`out-${index}`));
  }
  const outputs: string[][] = [];
  for (const [node, key, value, timestamp] of inputs) {
    await driver.send(textTopic(`in-${node}`), { key, value, timestamp });
    const lines: string[] = [];
    for (const index of nodes.keys().filter((each) => nodes[each]!.op !== 'global'))
      for (const record of await driver.read(textTopic(`out-${index}`)))
        lines.push(`${index} ${record.key}=${record.value}@${record.timestamp}`);
    outputs.push(lines);
  }
  return outputs;
}

function build({ op, from, n }: CaseNode, name: string, built: readonly unknown[]): unknown {
  const [stream, otherStream] = from.map((index) => built[index] as Stream<Text, Text>);
  const [table, otherTable] = from.map((index) => built[index] as Table<string, string>);
  const withWindow = (results: Stream<Windowed<string>, unknown>) =>
    results.map((value, { key, start, end }) => ({ key, value: `[${start},${end}]${String(value)}` }));
  const nonNull = () => stream!.filter((value) => value !== null).groupByKey();
  switch (op) {
    case 'filter':
      return stream!.filter((value) => hash(value) % 3 !== 0);
    case 'mapValues':
      return stream!.mapValues((value, key) => (hash(value) % 9 === 0 ? null : `${key}${value}`));
    case 'flatMapValues':
      return stream!.flatMapValues((value) => ['x', 'y'].slice(hash(value) % 3).map((each) => each + value));
    case 'branch':
      return stream!.branch({
        first: (value) => hash(value) % 4 === 0,
        second: (value) => hash(value) % 3 !== 0,
      }).second;
    case 'selectKey':
      return stream!.selectKey(keyOf);
    case 'map':
      return stream!.map((value, key) => ({ key: keyOf(value), value: `${key}${value}` }));
    case 'flatMap':
      return stream!.flatMap((value) => KEYS.slice(hash(value) % 4).map((key) => ({ key, value })));
    case 'merge':
      return stream!.merge(otherStream!);
    case 'toStream':
      return table!.toStream();
    case 'window': {
      const [size, advance, grace, isFinal, kind] = n as [number, number, number, number, number];
      const windows = nonNull().window({ size, advance, grace, emit: isFinal ? 'final' : 'updates' });
      if (kind === 0) return withWindow(windows.count({ name }).toStream());
      if (kind === 1) return withWindow(windows.reduce(append, { name }).toStream());
      return withWindow(windows.aggregate({ name, initial: () => '', add: append }).toStream());
    }
    case 'session': {
      const [gap, grace, isFinal, kind] = n as [number, number, number, number];
      const sessions = nonNull().session({ gap, grace, emit: isFinal ? 'final' : 'updates' });
      if (kind === 0) return withWindow(sessions.count({ name }).toStream());
      if (kind === 1) return withWindow(sessions.reduce(concat, { name }).toStream());
      return withWindow(
        sessions.aggregate({ name, initial: () => '', add: append, merge: concat }).toStream(),
      );
    }
    case 'joinTable':
      return n[0] === INNER
        ? stream!.join(otherTable!, pair, { name })
        : stream!.leftJoin(otherTable!, pair, { name });
    case 'joinGlobal': {
      const global = built[from[1]!] as GlobalTable<string, string>;
      return n[0] === INNER
        ? stream!.joinGlobal(global, keyOf, pair)
        : stream!.leftJoinGlobal(global, keyOf, pair);
    }
    case 'joinStream': {
      const options = { name, within: { before: n[1]!, after: n[2]! }, grace: n[3]! };
      if (n[0] === OUTER) return stream!.outerJoinStream(otherStream!, pair, options);
      if (n[0] === LEFT) return stream!.leftJoinStream(otherStream!, pair, options);
      return stream!.joinStream(otherStream!, pair, options);
    }
    case 'tableFilter':
      return table!.filter((value) => hash(value) % 3 !== 0);
    case 'tableMapValues':
      return table!.mapValues((value, key) => `${key}${value}`);
    case 'toTable':
      return stream!.toTable({ name });
    case 'aggregate':
      if (n[0] === 0) return stream!.groupByKey().count({ name }).mapValues(String);
      if (n[0] === 1) return stream!.groupByKey().reduce(append, { name });
      return stream!.groupByKey().aggregate({ name, initial: () => '', add: append });
    case 'tableAggregate':
      if (n[0] === 0) return table!.groupBy(keyOf).count({ name }).mapValues(String);
      if (n[0] === 1) return table!.groupBy(keyOf).reduce(append, remove, { name });
      return table!.groupBy(keyOf).aggregate({ name, initial: () => '', add: append, subtract: remove });
    case 'tableJoin':
      if (n[0] === OUTER) return table!.outerJoin(otherTable!, pair);
      return n[0] === LEFT ? table!.leftJoin(otherTable!, pair) : table!.join(otherTable!, pair);
    case 'foreignKeyJoin':
      if (n[0] === LEFT) return table!.leftJoinByForeignKey(otherTable!, keyOf, pair, { name });
      return table!.joinByForeignKey(otherTable!, keyOf, pair, { name });
    default:
      throw new Error(`unknown operator ${op}`);
  }
}
