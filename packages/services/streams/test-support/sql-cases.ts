// Generates topologies of two or three stateful operators with their inputs, and computes their results in
// SQL. Each operator maps rows of a key `k`, a number `v` and a timestamp `t` to such rows.
//
// Invariants:
// - Each input is in order within the grace period. Table joins, `reduce()` and processors get a grace period
//   only if an input is out of order or `main` is delayed.
// - An operator that depends on order never receives two records with the same key and timestamp.
// - The streams end with rounds of records for every key. They close all windows, and are not compared.

import { DatabaseSync } from 'node:sqlite';
import { json, string, topic } from '@moldau/client';
import { partitionForKey } from '@moldau/client/records';
import { SeededRandom } from '@moldau/runtime/simulated';
import { type ChangeHistory, toChangeEvents } from './change-histories.ts';
import { type Stream, type Table, testDriver, type TopologyBuilder } from '../src/index.ts';

/**
 * What is delayed arrives after everything else has been processed: the second stream of each join, the
 * stream `main`, or one partition of `main`.
 */
export type Arrival = (typeof ARRIVALS)[number];
type Numbers = Stream<string, number>;
type Rebuild = (table: Table<string, number>, name: string, app: TopologyBuilder) => Table<string, number>;
type InputKind = 'stream' | 'table' | 'cdc';

interface Row {
  readonly key: string;
  readonly value: unknown;
  readonly timestamp: number;
}

/** The records that are sent at once, by topic. */
type Portion = ReadonlyMap<string, readonly Row[]>;

interface StepContext {
  readonly name: string;
  readonly app: TopologyBuilder;
  readonly order: { readonly grace?: number };
  readonly rebuild: Rebuild;
}

interface Step {
  /** The operator's own inputs. Their topics and SQL tables have the operator's name and this suffix. */
  readonly inputs?: Readonly<Record<string, InputKind>>;
  readonly rejectsTies?: true;
  apply(stream: Numbers, context: StepContext): Numbers;
  /** The rows of the previous operator are in `s`. */
  sql(name: string): string;
}

export const ARRIVALS = ['live', 'backlog', 'delayed join', 'delayed main', 'delayed partition'] as const;
export const sqlTopic = (name: string) => topic(name, { key: string(), value: json() });
const numbers = (name: string) => topic(name, { key: string(), value: json<number>() });

const KEYS = ['0', '1', '2', '3', '4', '5'];
const GRACE = 20;
const SPAN = 100;
/** Before this time, each stream has one record for every key. */
const OPENING_END = 10;
/** The time of the first closing round, and between two of them. */
const ROUND = 10_000;
/** After a processor, each operator needs another round, because its time does not pass its own records. */
const CLOSING_ROUNDS = { withProcessor: 7, without: 1 };

/** A closing record keeps the value 0, and therefore its key. */
const add = (a: number, b: number | null): number => (a === 0 || b === 0 ? 0 : a + (b ?? 0));
const keyOf = (value: number): string => `${value % KEYS.length}`;
const rekey = (stream: Numbers): Numbers => stream.selectKey((value, key) => keyOf(Number(key) + value));
const REKEY_SQL = `SELECT (k + v) % ${KEYS.length}, v, t FROM s`;
/** The value of a key at the time of the record `s`: the last one that is not newer than that record. */
const rowSql = (table: string, key: string): string =>
  `(SELECT v FROM ${table} r WHERE r.k = ${key} AND r.t <= s.t ORDER BY rowid DESC)`;
const asOfSql = (name: string, records = 's'): string =>
  `SELECT k, v + coalesce(${rowSql(name, 's.k')}, 0) AS v, t FROM ${records} s`;

const TIES_SQL = 'SELECT t FROM s GROUP BY k, t HAVING count(*) > 1';

const MOVES: Readonly<Record<string, Step>> = {
  selectKey: { apply: rekey, sql: () => REKEY_SQL },
  ownTopic: {
    apply(stream, { name, app }) {
      rekey(stream).to(numbers(name));
      return app.stream(numbers(name));
    },
    sql: () => REKEY_SQL,
  },
  mapAsync: {
    apply: (stream, { name }) => rekey(stream.mapAsync(async (value) => value, { name })),
    sql: () => REKEY_SQL,
  },
  asyncBranch: {
    apply(stream, { name }) {
      const { odd, rest } = stream.branch({ odd: (value) => value % 2 === 1 });
      return odd.mapAsync(async (value) => value, { name }).merge(rest);
    },
    sql: () => 'SELECT * FROM s',
  },
};

/** The ways in which the rows of a `cdcTable()` reach the table that a stream joins. */
export const REBUILDS: Readonly<Record<string, Rebuild>> = {
  directly: (table) => table,
  'through a topic'(table, name, app) {
    table.to(numbers(name));
    return app.table(numbers(name));
  },
  'through mapAsync()': (table, name) =>
    table
      .toStream()
      .mapAsync(async (value) => value, { name: `${name}-calls` })
      .toTable({ name }),
  'through a processor': (table, name) =>
    table
      .toStream()
      .process<string, number | null>({
        name: `${name}-processor`,
        onRecord: ({ key, value }, context) => context.forward(key, value),
      })
      .toTable({ name }),
};

const STATEFUL: Readonly<Record<string, Step>> = {
  table: {
    inputs: { '': 'table' },
    apply: (stream, { name, app, order }) => stream.leftJoin(app.table(numbers(name)), add, order),
    sql: asOfSql,
  },
  cdcTable: {
    inputs: { '': 'cdc' },
    apply(stream, { name, app, order, rebuild }) {
      const rows = app.cdcTable(name, { key: (row: { key: string; value: number }) => row.key });
      const values = rows.mapValues(({ value }) => value);
      return stream.leftJoin(rebuild(values, `${name}-copy`, app), add, order);
    },
    sql: asOfSql,
  },
  tableTwice: {
    inputs: { '': 'table' },
    apply(stream, { name, app, order }) {
      const table = app.table(numbers(name));
      return rekey(stream.leftJoin(table, add, order)).leftJoin(table, add, { name: `${name}-2`, ...order });
    },
    sql: (name) => asOfSql(name, `(SELECT (k + v) % ${KEYS.length} AS k, v, t FROM (${asOfSql(name)}))`),
  },
  foreignKey: {
    inputs: { '': 'table', right: 'table' },
    apply(stream, { name, app, order }) {
      const right = app.table(numbers(`${name}right`));
      const joined = app.table(numbers(name)).leftJoinByForeignKey(right, keyOf, add, { name: `${name}-fk` });
      return stream.leftJoin(joined, add, order);
    },
    sql: (
      name,
    ) => `SELECT k, v + coalesce(l, 0) + coalesce(${rowSql(`${name}right`, `l % ${KEYS.length}`)}, 0), t
      FROM (SELECT *, ${rowSql(name, 's.k')} AS l FROM s) s`,
  },
  toTable: {
    inputs: { '': 'stream' },
    rejectsTies: true,
    apply: (stream, { name, app, order }) =>
      app.stream(numbers(name)).leftJoin(stream.toTable({ name, ...order }), add, { grace: GRACE }),
    sql: (name) => `SELECT k, v + coalesce((SELECT v FROM s WHERE k = r.k AND t <= r.t ORDER BY t DESC), 0), t
      FROM ${name} r`,
  },
  runningSum: {
    rejectsTies: true,
    apply(stream, { name, order }) {
      const sums = stream.groupByKey().reduce(add, { name, ...order });
      return sums.toStream().mapValues((sum) => sum!);
    },
    sql: () => 'SELECT k, sum(v) OVER (PARTITION BY k ORDER BY t), t FROM s',
  },
  timers: {
    rejectsTies: true,
    apply(stream, { name, app, order }) {
      const last = app.store<string, number>(`${name}-last`);
      return stream.process<string, number>({
        name,
        stores: [last],
        ...order,
        onRecord({ key, value, timestamp }, context) {
          context.store(last).put(key, value);
          context.setTimer(key, timestamp + SPAN);
        },
        onTimer: ({ key }, context) => context.forward(key, context.store(last).get(key)!),
      });
    },
    sql: () => `SELECT k, v, t + ${SPAN} FROM s
      WHERE NOT EXISTS (SELECT 1 FROM s n WHERE n.k = s.k AND n.t > s.t AND n.t < s.t + ${SPAN})`,
  },
  leftJoinStream: {
    inputs: { '': 'stream' },
    apply: (stream, { name, app }) =>
      stream.leftJoinStream(app.stream(numbers(name)), add, {
        name,
        within: { before: 0, after: SPAN },
        grace: GRACE,
      }),
    sql: (name) => `SELECT s.k, s.v + coalesce(r.v, 0), coalesce(r.t, s.t)
      FROM s LEFT JOIN ${name} r ON r.k = s.k AND r.t BETWEEN s.t AND s.t + ${SPAN}`,
  },
  window: {
    apply(stream, { name }) {
      const sums = stream
        .groupByKey()
        .window({ size: SPAN, grace: GRACE, emit: 'final' })
        .reduce(add, { name });
      return sums.toStream().selectKey((_, { key }) => key);
    },
    sql: () => `SELECT k, sum(v), max(t) FROM s GROUP BY k, t / ${SPAN}`,
  },
  session: {
    apply(stream, { name }) {
      const sums = stream
        .groupByKey()
        .session({ gap: SPAN, grace: GRACE, emit: 'final' })
        .reduce(add, { name });
      return sums.toStream().map((sum, { key }) => ({ key, value: sum! }));
    },
    sql: () => `SELECT k, sum(v), max(t) FROM (
      SELECT *, total(starts) OVER (PARTITION BY k ORDER BY t) AS session FROM (
        SELECT *, t - lag(t) OVER (PARTITION BY k ORDER BY t) > ${SPAN} AS starts FROM s)
      ) GROUP BY k, session`,
  },
};

export class SqlCase {
  static readonly results = numbers('results');
  /** By name, in the order of the topology. */
  readonly #steps = new Map<string, Step>();
  readonly #inputs = new Map<string, InputKind>([['main', 'stream']]);
  readonly #records: (Row & { readonly topic: string; readonly value: number })[] = [];
  readonly #start: number;
  /** How much older than an earlier record of its input a record can be. */
  readonly #disorder: number;
  readonly #expected: string[];
  readonly #rebuild: string;
  /** The records as they are sent. */
  readonly #sent: (Row & { readonly topic: string })[];

  /**
   * @param start a time at least a minute before the wall clock
   * @param history what the CDC topics have. Unless it is complete, the results can differ from SQL.
   */
  constructor(seed: number, start = 0, history: ChangeHistory = 'complete') {
    this.#start = start - (start % SPAN);
    const random = new SeededRandom(seed);
    const addOneOf = (choices: readonly (readonly [string, Step])[]): void => {
      const [label, step] = choices[random.integer(choices.length)]!;
      const name = `${label}${this.#steps.size}`;
      this.#steps.set(name, step);
      for (const [suffix, kind] of Object.entries(step.inputs ?? {})) this.#inputs.set(name + suffix, kind);
    };
    for (let count = 2 + random.integer(2); count > 0; count--) {
      if (random.chance(0.6)) addOneOf(Object.entries(MOVES));
      addOneOf(Object.entries(STATEFUL));
    }
    const hasForeignKey = this.description.includes('foreignKey');
    this.#disorder = hasForeignKey || random.chance(0.6) ? 0 : GRACE;
    this.#generateRecords(random);
    // Unlike the table of a topic, `toTable()` can sort the changes of a key by their timestamps.
    const rebuilds = this.#disorder > 0 ? ['directly', 'through a topic'] : Object.keys(REBUILDS);
    this.#rebuild = rebuilds[random.integer(rebuilds.length)]!;
    const captured = [...this.#inputs.keys()].filter((name) => this.#inputs.get(name) === 'cdc');
    for (const name of captured)
      for (const key of KEYS.filter(() => random.chance(0.7)))
        this.#records.unshift({ topic: name, key, value: 1 + random.integer(1000), timestamp: 0 });
    this.#expected = this.#runSql();
    this.#sent = this.#records;
    for (const name of captured) this.#sent = toChangeEvents(this.#sent, name, history, random);
  }

  get description(): string {
    const steps = [...this.#steps.keys()].join(' > ');
    return this.hasChangeEvents ? `${steps}, ${this.#rebuild}` : steps;
  }

  get hasChangeEvents(): boolean {
    return this.#inputs.values().some((kind) => kind === 'cdc');
  }

  /** The topics to create, apart from the results. */
  get topics(): string[] {
    const copies = [...this.#inputs].flatMap(([name, kind]) => (kind === 'cdc' ? `${name}-copy` : []));
    return [...new Set([...this.#inputs.keys(), ...this.#steps.keys(), ...copies])];
  }

  define(app: TopologyBuilder, arrival: Arrival): void {
    const needsGrace = this.#disorder > 0 || arrival === 'delayed main' || arrival === 'delayed partition';
    const order = needsGrace ? { grace: GRACE } : {};
    const rebuild = REBUILDS[this.#rebuild]!;
    let stream = app.stream(numbers('main'));
    for (const [name, step] of this.#steps) stream = step.apply(stream, { name, app, order, rebuild });
    stream.to(SqlCase.results);
  }

  /** Returns the inputs. Unless they are live, the first portion must be complete before it is processed. */
  portions(arrival: Arrival, partitions: number): Portion[] {
    const partitionOf = (key: string): number => partitionForKey(Buffer.from(key), partitions);
    const firstClosing = this.#sent.findIndex(({ timestamp }) => timestamp >= ROUND);
    const portions: Map<string, Row[]>[] = [];
    for (const [index, { topic: name, key, value, timestamp }] of this.#sent.entries()) {
      const kind = this.#inputs.get(name);
      const canBeDelayed = kind === 'stream' && timestamp >= OPENING_END;
      const place = {
        live: timestamp < ROUND ? index : firstClosing + timestamp / ROUND - 1,
        backlog: 0,
        'delayed join': Number(canBeDelayed && name.startsWith('leftJoinStream')),
        'delayed main': Number(canBeDelayed && name === 'main'),
        'delayed partition': Number(canBeDelayed && name === 'main' && partitionOf(key) === partitionOf('0')),
      }[arrival];
      const portion = (portions[place] ??= new Map());
      portion.set(name, [...(portion.get(name) ?? []), { key, value, timestamp: this.#start + timestamp }]);
    }
    return portions;
  }

  /** Returns the results that are compared, in the format of `expected()`. */
  format(results: readonly Row[]): string[] {
    const compared = results.filter(({ timestamp }) => timestamp < this.#start + ROUND);
    return compared
      .map(({ key, value, timestamp }) => `${key} ${Number(value)} ${timestamp - this.#start}`)
      .sort();
  }

  expected(): string[] {
    return this.#expected;
  }

  /** Returns the results, and the number of records that the application has reported as late or unsorted. */
  async runInDriver(arrival: Arrival, partitions: number): Promise<{ results: string[]; reported: number }> {
    const driver = testDriver({ partitions });
    this.define(driver, arrival);
    for (const portion of this.portions(arrival, partitions))
      await Promise.all(Array.from(portion, ([name, rows]) => driver.send(sqlTopic(name), ...rows)));
    const results = this.format(await driver.read(SqlCase.results));
    return { results, reported: driver.counters.late + driver.counters.unsorted };
  }

  /** Removes the input records that cause a tie, and returns the results for the others. */
  #runSql(): string[] {
    using database = new DatabaseSync(':memory:');
    const create = (name: string): void => database.exec(`CREATE TABLE ${name} (k INT, v INT, t INT)`);
    for (const name of this.#inputs.keys()) create(name);
    for (const { topic: name, key, value, timestamp } of this.#records)
      if (timestamp < ROUND) database.exec(`INSERT INTO ${name} VALUES (${key}, ${value}, ${timestamp})`);
    database.exec('ALTER TABLE main RENAME TO s');
    for (const [name, step] of this.#steps) {
      const ties = step.rejectsTies ? database.prepare(TIES_SQL).all() : [];
      for (const { t } of ties) this.#removeCauseOf(t as number);
      if (ties.length > 0) return this.#runSql();
      create('next');
      database.exec(`INSERT INTO next ${step.sql(name)}; DROP TABLE s; ALTER TABLE next RENAME TO s`);
    }
    const rows = database.prepare("SELECT k || ' ' || v || ' ' || t AS line FROM s").all();
    return rows.map(({ line }) => line as string).sort();
  }

  /** A result has the timestamp of a record of a stream, to which each timer has added SPAN. */
  #removeCauseOf(time: number): void {
    const index = this.#records.findLastIndex(
      ({ topic: name, timestamp }) =>
        this.#inputs.get(name) === 'stream' && timestamp <= time && (time - timestamp) % SPAN === 0,
    );
    if (index >= 0) this.#records.splice(index, 1);
  }

  #generateRecords(random: SeededRandom): void {
    // A row of a table precedes a record with the same timestamp.
    const names = [...this.#inputs.keys()].sort(
      (a, b) => Number(this.#inputs.get(a) === 'stream') - Number(this.#inputs.get(b) === 'stream'),
    );
    const push = (name: string, key: string, timestamp: number): void =>
      void this.#records.push({ topic: name, key, value: 1 + random.integer(1000), timestamp });
    const streams = names.filter((name) => this.#inputs.get(name) === 'stream');
    for (const [index, key] of KEYS.entries()) for (const name of streams) push(name, key, index + 1);
    let time = OPENING_END + GRACE;
    for (let count = 20 + random.integer(30); count > 0; count--) {
      time += 1 + random.integer(random.chance(0.1) ? SPAN : 30);
      for (const name of names.filter(() => random.chance(0.7)))
        push(name, KEYS[random.integer(KEYS.length)]!, time - random.integer(this.#disorder + 1));
    }
    const hasProcessor = /timers|cdcTable/.test(this.description);
    const rounds = CLOSING_ROUNDS[hasProcessor ? 'withProcessor' : 'without'];
    for (let round = 1; round <= rounds; round++)
      for (const name of streams)
        for (const key of KEYS) this.#records.push({ topic: name, key, value: 0, timestamp: round * ROUND });
  }
}
