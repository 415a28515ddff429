// Generates topologies of two or three stateful operators with their inputs, and computes their results in
// SQL. Each operator maps rows of a key `k`, a number `v` and a timestamp `t` to such rows.
//
// Invariants:
// - Each input is in order within the grace period. It is in exact order if an operator depends on order.
// - The inputs end with rounds of the value 0 for every key. They close all windows, and are not compared.

import { DatabaseSync } from 'node:sqlite';
import { json, string, topic } from '@moldau/client';
import { SeededRandom } from '@moldau/runtime/simulated';
import { type Stream, testDriver, type TopologyBuilder } from '../src/index.ts';

/** With `delayed`, the second stream of each join arrives after everything else has been processed. */
export type Arrival = (typeof ARRIVALS)[number];
type Numbers = Stream<string, number>;
type InputKind = 'stream' | 'table' | 'cdc';

interface Row {
  readonly key: string;
  readonly value: unknown;
  readonly timestamp: number;
}

/** The records that are sent at once, by topic. */
type Portion = ReadonlyMap<string, readonly Row[]>;

interface Step {
  /** The kind of the operator's own input, whose topic and SQL table have the operator's name. */
  readonly input?: InputKind;
  readonly needsOrder?: true;
  /** Whether results are emitted later than their timestamps. */
  readonly holdsResults?: true;
  apply(stream: Numbers, name: string, app: TopologyBuilder): Numbers;
  /** The rows of the previous operator are in `s`. */
  sql(name: string): string;
}

export const ARRIVALS = ['live', 'backlog', 'delayed'] as const;
export const sqlTopic = (name: string) => topic(name, { key: string(), value: json() });
const numbers = (name: string) => topic(name, { key: string(), value: json<number>() });

const KEYS = ['0', '1', '2', '3', '4', '5'];
const GRACE = 20;
const SPAN = 100;
/** The time of the first closing round, and between two of them. */
const ROUND = 10_000;
const CLOSING_ROUNDS = 5;

const add = (a: number, b: number | null): number => a + (b ?? 0);
const rekey = (stream: Numbers): Numbers =>
  stream.selectKey((value, key) => `${(Number(key) + value) % KEYS.length}`);
const REKEY_SQL = `SELECT (k + v) % ${KEYS.length}, v, t FROM s`;
const asOfSql = (name: string): string =>
  `SELECT k, v + coalesce((SELECT v FROM ${name} r WHERE r.k = s.k AND r.t <= s.t ORDER BY t DESC), 0), t
    FROM s`;

const MOVES: Readonly<Record<string, Step>> = {
  selectKey: { apply: rekey, sql: () => REKEY_SQL },
  ownTopic: {
    apply(stream, name, app) {
      rekey(stream).to(numbers(name));
      return app.stream(numbers(name));
    },
    sql: () => REKEY_SQL,
  },
  mapAsync: {
    apply: (stream, name) => rekey(stream.mapAsync(async (value) => value, { name })),
    sql: () => REKEY_SQL,
  },
};

const STATEFUL: Readonly<Record<string, Step>> = {
  table: {
    input: 'table',
    needsOrder: true,
    apply: (stream, name, app) => stream.leftJoin(app.table(numbers(name)), add),
    sql: asOfSql,
  },
  cdcTable: {
    input: 'cdc',
    needsOrder: true,
    apply(stream, name, app) {
      const rows = app.cdcTable(name, { key: (row: { key: string; value: number }) => row.key });
      return stream.leftJoin(rows, (value, row) => value + (row?.value ?? 0));
    },
    sql: asOfSql,
  },
  runningSum: {
    needsOrder: true,
    apply(stream, name) {
      const sums = stream.groupByKey().reduce((sum, value) => (value === 0 ? 0 : sum + value), { name });
      return sums.toStream().mapValues((sum) => sum!);
    },
    sql: () => 'SELECT k, sum(v) OVER (PARTITION BY k ORDER BY t), t FROM s',
  },
  timers: {
    needsOrder: true,
    holdsResults: true,
    apply(stream, name, app) {
      const last = app.store<string, number>(`${name}-last`);
      return stream.process<string, number>({
        name,
        stores: [last],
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
    input: 'stream',
    holdsResults: true,
    apply: (stream, name, app) =>
      stream.leftJoinStream(app.stream(numbers(name)), add, {
        name,
        within: { before: 0, after: SPAN },
        grace: GRACE,
      }),
    sql: (name) => `SELECT s.k, s.v + coalesce(r.v, 0), coalesce(r.t, s.t)
      FROM s LEFT JOIN ${name} r ON r.k = s.k AND r.t BETWEEN s.t AND s.t + ${SPAN}`,
  },
  window: {
    holdsResults: true,
    apply(stream, name) {
      const sums = stream
        .groupByKey()
        .window({ size: SPAN, grace: GRACE, emit: 'final' })
        .reduce(add, { name });
      return sums.toStream().selectKey((_, { key }) => key);
    },
    sql: () => `SELECT k, sum(v), max(t) FROM s GROUP BY k, t / ${SPAN}`,
  },
  session: {
    holdsResults: true,
    apply(stream, name) {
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

  /** @param start a time at least a minute before the wall clock */
  constructor(seed: number, start = 0) {
    this.#start = start - (start % SPAN);
    const random = new SeededRandom(seed);
    const addOneOf = (choices: readonly (readonly [string, Step])[]): void => {
      const [label, step] = choices[random.integer(choices.length)]!;
      const name = `${label}${this.#steps.size}`;
      this.#steps.set(name, step);
      if (step.input !== undefined) this.#inputs.set(name, step.input);
    };
    for (let count = 2 + random.integer(2); count > 0; count--) {
      if (random.chance(0.6)) addOneOf(Object.entries(MOVES));
      const isOrdered = [...this.#steps.values()].every(({ holdsResults }) => !holdsResults);
      addOneOf(Object.entries(STATEFUL).filter(([, { needsOrder }]) => isOrdered || !needsOrder));
    }
    this.#generateRecords(random);
  }

  get description(): string {
    return [...this.#steps.keys()].join(' > ');
  }

  /** The topics to create, apart from the results. */
  get topics(): string[] {
    return ['main', ...this.#steps.keys()];
  }

  define(app: TopologyBuilder): void {
    let stream = app.stream(numbers('main'));
    for (const [name, step] of this.#steps) stream = step.apply(stream, name, app);
    stream.to(SqlCase.results);
  }

  /** Returns the inputs. Unless they are live, the first portion must be complete before it is processed. */
  portions(arrival: Arrival): Portion[] {
    const portions: Map<string, Row[]>[] = [];
    for (const [index, { topic: name, key, value, timestamp }] of this.#records.entries()) {
      const kind = this.#inputs.get(name);
      const isDelayed = kind === 'stream' && name !== 'main';
      const portion = (portions[{ live: index, backlog: 0, delayed: Number(isDelayed) }[arrival]] ??=
        new Map());
      const row =
        kind === 'cdc' ? { key: `{"id":${key}}`, value: { op: 'u', after: { key, value } } } : { key, value };
      portion.set(name, [...(portion.get(name) ?? []), { ...row, timestamp: this.#start + timestamp }]);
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
    using database = new DatabaseSync(':memory:');
    const create = (name: string): void => database.exec(`CREATE TABLE ${name} (k INT, v INT, t INT)`);
    for (const name of this.#inputs.keys()) create(name);
    for (const { topic: name, key, value, timestamp } of this.#records)
      if (timestamp < ROUND) database.exec(`INSERT INTO ${name} VALUES (${key}, ${value}, ${timestamp})`);
    database.exec('ALTER TABLE main RENAME TO s');
    for (const [name, step] of this.#steps) {
      create('next');
      database.exec(`INSERT INTO next ${step.sql(name)}; DROP TABLE s; ALTER TABLE next RENAME TO s`);
    }
    const rows = database.prepare("SELECT k || ' ' || v || ' ' || t AS line FROM s").all();
    return rows.map(({ line }) => line as string).sort();
  }

  async runInDriver(arrival: Arrival, partitions: number): Promise<string[]> {
    const driver = testDriver({ partitions });
    this.define(driver);
    for (const portion of this.portions(arrival))
      await Promise.all(Array.from(portion, ([name, rows]) => driver.send(sqlTopic(name), ...rows)));
    return this.format(await driver.read(SqlCase.results));
  }

  #generateRecords(random: SeededRandom): void {
    const needsOrder = [...this.#steps.values()].some((step) => step.needsOrder);
    const disorder = needsOrder || random.chance(0.5) ? 0 : GRACE;
    // A row of a table precedes a record with the same timestamp.
    const names = [...this.#inputs.keys()].reverse();
    let time = GRACE;
    for (let count = 20 + random.integer(40); count > 0; count--) {
      time += 1 + random.integer(random.chance(0.1) ? SPAN : 30);
      for (const name of names.filter(() => random.chance(0.7))) {
        const key = KEYS[random.integer(KEYS.length)]!;
        const timestamp = time - random.integer(disorder + 1);
        this.#records.push({ topic: name, key, value: 1 + random.integer(1000), timestamp });
      }
    }
    for (let round = 1; round <= CLOSING_ROUNDS; round++)
      for (const name of names)
        for (const key of KEYS) this.#records.push({ topic: name, key, value: 0, timestamp: round * ROUND });
  }
}
