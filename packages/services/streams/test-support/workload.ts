// An application that uses every kind of state, its inputs, and a batch computation of what it must emit.
//
//   clicks ---+--> count for each user --> mapAsync        products --+--> count for each category
//             +--> by page --> final windows                          +--> foreign-key join <-- categories
//             +--> final sessions
//             +--> left join <-- payments                  pages: a global table
//             +--> windows with an idle timeout
//             +--> a processor with wall-clock timers
//
// Invariant: one round of inputs spans less than the grace period, and is stored before the next begins. No
// record is therefore late, except for the windows with an idle timeout. Those wait for a click that is
// stored in time, however long its partition is unreachable.

import {
  json,
  type Kafka,
  nullable,
  type Producer,
  seconds,
  string,
  topic,
  type TopicPartition,
} from '@moldau/client';
import type { Random } from '@moldau/runtime';
import type { TopologyBuilder } from '../src/index.ts';

interface Click {
  readonly id: number;
  readonly page: string;
  /** The last operator throws for such a click, after the others have changed their state. */
  readonly isPoison: boolean;
}

interface Sent {
  readonly user: string;
  readonly id: number;
  readonly time: number;
}

export const USERS = ['ada', 'bo', 'cy', 'di', 'ed', 'flo', 'gus', 'hal'];
const PAGES = ['/', '/cart', '/pay', '/help'];
const CATEGORIES = ['tea', 'cups', 'pots'];
const PARTITIONS = 3;
const [WINDOW_MS, GAP_MS, JOIN_MS, GRACE_MS] = [seconds(5), seconds(2), seconds(1), seconds(3)];
/** After a round that is this much later, all earlier windows are closed. */
const CLOSED_AFTER_MS = seconds(12);
const IDLE_TIMEOUT_MS = seconds(5);

const clicks = topic('clicks', { key: string(), value: json<Click>() });
const payments = topic('payments', { key: string(), value: json<number>() });
const tableTopic = (name: string) => topic(name, { key: string(), value: string(), tombstones: true });
const [products, categories, pages] = [tableTopic('products'), tableTopic('categories'), tableTopic('pages')];
/** Each result is a distinct line of text. */
const results = topic('results', { key: string(), value: string() });
const lateClicks = topic('late-clicks', { key: string(), value: json<Click>() });
const rows = tableTopic('rows');
const DEAD_LETTERS = 'dead-letters';

/** Sends inputs, reads the outputs with `read_committed`, and compares them. */
export class Workload {
  static readonly deadLetterTopic = DEAD_LETTERS;
  /** False if the application skips the poison clicks. */
  expectsDeadLetters = true;
  readonly #kafka: Kafka;
  readonly #random: Pick<Random, 'integer'>;
  readonly #producer: Producer;
  readonly #clicks: (Sent & Click)[] = [];
  readonly #payments: Sent[] = [];
  readonly #products = new Map<string, string | null>();
  readonly #categories = new Map<string, string | null>();
  readonly #lines = new Set<string>();
  readonly #rows = new Map<string, string | null>();
  readonly #lateClicks = new Set<number>();
  /** Pairs of clicks for one window with an idle timeout. The second is late only if the first is. */
  readonly #punctualClicks: { readonly first: number; readonly second: number }[] = [];
  #duplicate: string | undefined;
  #time = 0;
  /** Every window that had a record before this time is closed. */
  #closedBefore = 0;

  constructor(kafka: Kafka, random: Pick<Random, 'integer'>) {
    this.#kafka = kafka;
    this.#random = random;
    this.#producer = kafka.producer({ deliveryTimeout: 3_600_000, maxBlock: 3_600_000 });
  }

  get resultCount(): number {
    return this.#lines.size;
  }

  /** Creates the topics, and reads the outputs until the client closes. */
  async start(onError: (error: unknown) => void): Promise<void> {
    const compacted = { 'cleanup.policy': 'compact' };
    const outputs = [results.name, lateClicks.name, rows.name, DEAD_LETTERS];
    const created = await this.#kafka.admin.topics.create([
      ...[clicks.name, payments.name].map((name) => ({ topic: name, partitions: PARTITIONS })),
      ...[products, categories, pages].map((each, index) => ({
        topic: each,
        partitions: 2 + (index % 2),
        configs: compacted,
      })),
      ...outputs.map((name) => ({ topic: name, partitions: 1 })),
    ]);
    created.orThrow();
    await this.#producer.sendMany(
      pages,
      PAGES.map((page) => ({ key: page, value: `page${page}` })),
    );
    const assign = outputs.map((name) => ({
      topic: topic(name, { key: string(), value: nullable(string()) }),
      partition: 0,
    }));
    const read = async (): Promise<void> => {
      for await (const { topic: name, key, value } of this.#kafka.consumer({ assign, from: 'earliest' })) {
        if (name === lateClicks.name) this.#lateClicks.add((JSON.parse(value!) as Click).id);
        if (name === rows.name) this.#rows.set(key, value);
        else if (name === results.name) this.#addLine(value!);
        else this.#addLine(`${name === DEAD_LETTERS ? 'dead' : 'idle'} ${(JSON.parse(value!) as Click).id}`);
      }
    };
    read().catch(onError);
  }

  /** Sends clicks that must have no result, because the application starts after them. */
  async sendIgnored(): Promise<void> {
    const value = { id: -1, page: PAGES[0]!, isPoison: false };
    await this.#producer.sendMany(
      clicks,
      USERS.map((key) => ({ key, value })),
    );
  }

  /** Sends one round of inputs, out of order. */
  async send(count: number): Promise<void> {
    const int = (bound: number): number => this.#random.integer(bound);
    this.#time = Math.max(this.#time + int(500), Math.floor(this.#kafka.cluster.clock.now()) - GRACE_MS);
    const sends = Array.from({ length: count }, (): Promise<unknown> => {
      const [user, time] = [USERS[int(USERS.length)]!, this.#time + int(GRACE_MS)];
      const kind = int(10);
      if (kind < 6) return this.#click(user, PAGES[int(PAGES.length)]!, time, int(25) === 0);
      if (kind < 8) return this.#pay(user, time);
      const category = CATEGORIES[int(CATEGORIES.length)]!;
      const [table, key, value] =
        kind === 8 ? [products, `product-${int(12)}`, category] : [categories, category, `title-${int(100)}`];
      const row = { key, value: int(5) === 0 ? null : value };
      (kind === 8 ? this.#products : this.#categories).set(key, row.value);
      return this.#producer.send(table, row);
    });
    await Promise.all(sends);
  }

  /** Moves the event time of every partition so far that all windows close. */
  async closeWindows(): Promise<void> {
    this.#closedBefore = this.#time + GRACE_MS;
    this.#time = Math.max(this.#closedBefore + CLOSED_AFTER_MS, Math.floor(this.#kafka.cluster.clock.now()));
    await this.#clickForEachUser();
    await Promise.all(USERS.map((user) => this.#pay(user, this.#time)));
  }

  /** Opens a new window for each user. After `between`, it sends a second click for each of these windows. */
  async sendPairs(between: () => Promise<void>): Promise<void> {
    const { clock } = this.#kafka.cluster;
    const startedAtMs = clock.monotonic();
    const first = this.#clicks.length;
    await this.closeWindows();
    await between();
    const second = this.#clicks.length;
    await this.#clickForEachUser();
    if (clock.monotonic() - startedAtMs >= IDLE_TIMEOUT_MS) return;
    for (const index of USERS.keys())
      this.#punctualClicks.push({ first: first + index, second: second + index });
  }

  pickClickPartition(): TopicPartition {
    return { topic: clicks.name, partition: this.#random.integer(PARTITIONS) };
  }

  countClicks(user: string): number {
    return this.#clicks.filter((click) => click.user === user && !click.isPoison).length;
  }

  /** Returns a violation that no later output can repair. */
  get violation(): string | undefined {
    if (this.#duplicate !== undefined) return `duplicate: ${this.#duplicate}`;
    const late = this.#lateClicks;
    const pair = this.#punctualClicks.find(({ first, second }) => late.has(second) && !late.has(first));
    return pair && `window closed early: click ${pair.second} is late, although its partition was not quiet`;
  }

  /** Returns how the outputs differ from the batch computation. Call it after `closeWindows()`. */
  findDifference(): string | undefined {
    const expected = this.#computeLines();
    for (const line of this.#lines) if (!expected.has(line)) return `wrong result: ${line}`;
    for (const [line, time] of expected)
      if (time < this.#closedBefore && !this.#lines.has(line)) return `missing result: ${line}`;
    const inCategory = [...this.#products.values()];
    for (const category of CATEGORIES) {
      const size = inCategory.filter((each) => each === category).length;
      if (Number(this.#rows.get(category) ?? 0) !== size)
        return `wrong row: ${category} must have ${size} products`;
    }
    for (const [product, category] of this.#products) {
      const title = this.#categories.get(category ?? '') ?? null;
      const row = title === null ? null : `${category} ${title}`;
      if ((this.#rows.get(product) ?? null) !== row) return `wrong row: ${product} must be ${row}`;
    }
    return this.violation;
  }

  async #clickForEachUser(): Promise<void> {
    await Promise.all(
      USERS.map((user, index) => this.#click(user, PAGES[index % PAGES.length]!, this.#time, false)),
    );
  }

  #click(user: string, page: string, time: number, isPoison: boolean): Promise<unknown> {
    const value = { id: this.#clicks.length, page, isPoison };
    this.#clicks.push({ ...value, user, time });
    return this.#producer.send(clicks, { key: user, value, timestamp: time });
  }

  #pay(user: string, time: number): Promise<unknown> {
    const id = this.#payments.length;
    this.#payments.push({ user, id, time });
    return this.#producer.send(payments, { key: user, value: id, timestamp: time });
  }

  #addLine(line: string): void {
    if (this.#lines.has(line)) this.#duplicate ??= line;
    this.#lines.add(line);
  }

  /** Returns each result, with a time that is below `#closedBefore` if the result is due. */
  #computeLines(): Map<string, number> {
    const lines = new Map<string, number>();
    const valid = this.#clicks.filter(({ isPoison }) => !isPoison);
    for (const { id, isPoison, time } of this.#clicks) {
      if (!isPoison) lines.set(`timer ${id}`, 0).set(`idle ${id}`, time);
      else if (this.expectsDeadLetters) lines.set(`dead ${id}`, 0);
    }
    const windowOf = ({ page, time }: Sent & Click): string => `page${page} ${time - (time % WINDOW_MS)}`;
    for (const [window, members] of Map.groupBy(valid, windowOf))
      lines.set(`window ${window} ${members.length}`, members[0]!.time);
    const paymentsOf = Map.groupBy(this.#payments, ({ user }) => user);
    for (const [user, own] of Map.groupBy(valid, (click) => click.user)) {
      for (const [index, { id, time }] of own.entries()) {
        lines.set(`count ${user} ${index + 1}`, 0);
        const matches = (paymentsOf.get(user) ?? []).filter(
          (payment) => Math.abs(payment.time - time) <= JOIN_MS,
        );
        for (const payment of matches) lines.set(`join ${id} ${payment.id}`, 0);
        if (matches.length === 0) lines.set(`join ${id} null`, time);
      }
      const sorted = own.toSorted((a, b) => a.time - b.time);
      let [start, sum] = [sorted[0]!.time, 0];
      for (const [index, { id, time }] of sorted.entries()) {
        sum += id;
        const next = sorted[index + 1]?.time ?? Infinity;
        if (next - time <= GAP_MS) continue;
        lines.set(`session ${user} ${start} ${time} ${sum}`, time);
        [start, sum] = [next, 0];
      }
    }
    return lines;
  }
}

interface WorkloadOptions {
  readonly concurrency?: number;
  readonly timeout?: number;
  /** Adds a store, as a later deployment would. */
  readonly hasExtraStore?: boolean;
  /** Leaves out the aggregate of a table, as an earlier deployment would. */
  readonly lacksTableAggregate?: boolean;
}

/**
 * Defines the topology, and returns the number of clicks of each user.
 *
 * @param lookUp a slow call
 */
export function defineWorkload(
  app: TopologyBuilder,
  lookUp: () => Promise<void>,
  options: WorkloadOptions = {},
) {
  const { hasExtraStore = false, concurrency = 4, timeout = seconds(30) } = options;
  const stream = app.stream(clicks);
  const byUser = stream.groupByKey();
  const counts = byUser.count({ name: 'counts' });
  const describe = async (count: number | null, user: string): Promise<string> => (
    await lookUp(),
    `count ${user} ${count}`
  );
  counts.toStream().mapAsync(describe, { name: 'lookups', concurrency, timeout }).to(results);
  stream
    .joinGlobal(
      app.globalTable(pages),
      ({ page }) => page,
      (_, title) => title,
    )
    .groupBy((title) => title)
    .window({ size: WINDOW_MS, grace: GRACE_MS, emit: 'final' })
    .count({ name: 'per-page' })
    .toStream()
    .map((count, { key, start }) => ({ key, value: `window ${key} ${start} ${count}` }))
    .to(results);
  byUser
    .session({ gap: GAP_MS, grace: GRACE_MS, emit: 'final' })
    .aggregate({ name: 'sessions', initial: () => 0, add: (sum, { id }) => sum + id, merge: (a, b) => a + b })
    .toStream()
    .map((sum, { key, start, end }) => ({ key, value: `session ${key} ${start} ${end} ${sum}` }))
    .to(results);
  const join = { name: 'paid', within: JOIN_MS, grace: GRACE_MS };
  stream.leftJoinStream(app.stream(payments), ({ id }, payment) => `join ${id} ${payment}`, join).to(results);
  byUser
    .window({
      size: WINDOW_MS,
      grace: GRACE_MS,
      emit: 'final',
      idleTimeout: IDLE_TIMEOUT_MS,
      late: lateClicks,
    })
    .aggregate({ name: 'idle', initial: (): number[] => [], add: (ids, { id }) => [...ids, id] })
    .toStream()
    .flatMap((ids, { key }) => ids.map((id) => ({ key, value: `idle ${id}` })))
    .to(results);
  const waiting = app.store<string, number>('waiting');
  const keysOf = (user: string) => ({ from: `${user} `, to: `${user}!` });
  stream
    .process<string, string>({
      name: 'reminders',
      stores: [waiting],
      onRecord({ key, value }, context) {
        const store = context.store(waiting);
        const [first] = store.range(keysOf(key));
        if (first === undefined) context.setTimer(key, context.wallTime + seconds(3), 'wall');
        store.put(`${key} ${value.id}`, value.id);
        // A real stack would put the checkout's path into the dead letter, and so into the simulated timing.
        if (value.isPoison) throw Object.assign(new Error('poison'), { stack: '' });
      },
      onTimer({ key }, context) {
        const store = context.store(waiting);
        for (const row of store.range(keysOf(key))) {
          context.forward(key, `timer ${row.value}`);
          store.delete(row.key);
        }
      },
    })
    .to(results);
  if (hasExtraStore) stream.groupBy(({ page }) => page).count({ name: 'extra' });

  const productTable = app.table(products);
  if (options.lacksTableAggregate !== true)
    productTable
      .groupBy((category) => category)
      .count({ name: 'sizes' })
      .mapValues(String)
      .to(rows);
  productTable
    .joinByForeignKey(
      app.table(categories),
      (category) => category,
      (category, title) => `${category} ${title}`,
      { name: 'titles' },
    )
    .to(rows);
  return counts;
}
