// Runs a topology without a broker, like Kafka Streams' TopologyTestDriver. Every topic has one partition,
// each call commits, and time passes only when the test says so. The operators and stores are the real ones.

import {
  type AnyTopic,
  type Headers,
  type HeadersToSend,
  SerdeNotReadyError,
  type Topic,
} from '@moldau/client';
import {
  LazyHeaders,
  type RawRecord,
  RETRY_RULES,
  RetryPolicy,
  serializeHeaders,
} from '@moldau/client/service';
import type { StreamsCounters, StreamsOptions } from './api/application.ts';
import type { Row } from './api/queries.ts';
import type { TopologyBuilder } from './api/streams-and-tables.ts';
import { checkInteger, checkOptions, checkTopic, invalidArgument } from './arguments.ts';
import { type Config, resolveConfig } from './config.ts';
import { Builder } from './dsl/builder.ts';
import { Graph } from './dsl/graph.ts';
import { toTimestamp } from './operators/callbacks.ts';
import { applyGlobalRecord } from './state/changelog.ts';
import { LocalState } from './state/local-state.ts';
import { readPages } from './state/pages.ts';
import { StateDatabase } from './state/state-database.ts';
import { createCounters } from './task/counters.ts';
import { Partitioning } from './task/partitioning.ts';
import { Task } from './task/task.ts';
import type { Output } from './topology/node.ts';
import type { Topology } from './topology/topology.ts';

export interface TestDriverOptions extends Pick<
  StreamsOptions,
  'retry' | 'onFailure' | 'maxRecordBytes' | 'cacheBytes'
> {
  /** The wall clock at the start, as a Date or in ms since the Unix epoch. Default: 0. */
  readonly now?: number | Date;
}

/** A record to send. A null value is a tombstone. */
export interface TestRecord<K, V> {
  readonly key: K;
  readonly value: V | null;
  /** Default: the driver's wall clock. */
  readonly timestamp?: number | Date;
  readonly headers?: HeadersToSend;
}

export interface TestDriver extends TopologyBuilder {
  /**
   * Processes records in order, and resolves when all their effects are complete.
   *
   * @throws StreamsError RECORD_FAILED if a record fails and `onFailure` is `stop`
   */
  send<K, V>(
    topic: Topic<string, K, V>,
    ...records: readonly TestRecord<NoInfer<K>, NoInfer<V>>[]
  ): Promise<void>;
  /**
   * Returns the records that were written to a topic since the previous call. A tombstone has the value null.
   */
  read<K, V>(topic: Topic<string, K, V>): Promise<(Row<K, V> & { readonly headers: Headers })[]>;
  /** Moves the wall clock forward. This fires `wall` timers and idle timeouts. */
  advance(ms: number): Promise<void>;
  readonly counters: StreamsCounters;
}

/**
 * Creates a driver. Define the topology on it as on an application, and then send records. Unlike an
 * application, it lets event time pass its wall clock, so that a test can use any timestamps.
 *
 *     const driver = testDriver();
 *     const counts = driver.stream(clicks).groupByKey().count({ name: 'counts' });
 *     await driver.send(clicks, { key: 'ada', value: { page: '/home' } });
 *     await counts.get('ada'); // 1
 */
export function testDriver(options: TestDriverOptions = {}): TestDriver {
  checkOptions('testDriver()', options, {
    now: true,
    retry: RETRY_RULES,
    onFailure: 'opaque',
    maxRecordBytes: true,
    cacheBytes: true,
  });
  const { now = 0, ...rest } = options;
  const driver = new Driver(resolveConfig({ id: 'test', ...rest }), toTimestamp(now));
  return Object.assign(new Builder(driver.graph), {
    send: driver.send.bind(driver),
    read: driver.read.bind(driver) as TestDriver['read'],
    advance: driver.advance.bind(driver),
    counters: driver.counters,
  });
}

class Driver {
  readonly graph: Graph;
  readonly counters = createCounters();
  readonly #config: Config;
  readonly #state: LocalState;
  readonly #unread = new Map<string, RawRecord[]>();
  #running: { readonly topology: Topology; readonly tasks: readonly Task[] } | undefined;
  #now: number;
  #offset = 0;
  #wake = (): void => {};

  constructor(config: Config, now: number) {
    this.#config = config;
    this.#now = now;
    const state = (this.#state = new LocalState(new StateDatabase(), config.cacheBytes));
    this.graph = new Graph(config.id, {
      locate: async () => ({ partition: 0, isLocal: true, endpoint: undefined, hasStandby: false }),
      readKey: async (name, _key, _options, read) => read(state.open(name, 0)),
      readPages: async (name, _options, request) => readPages([state.open(name, 0)], request),
    });
  }

  async send(topic: AnyTopic, ...records: readonly TestRecord<unknown, unknown>[]): Promise<void> {
    checkTopic('send()', topic);
    const { name } = topic;
    if (!this.#start().topology.nodes.some(({ source }) => source?.topic === name))
      throw invalidArgument(`the topology does not read the topic ${name}.`);
    for (const record of records) {
      checkOptions('a record', record, { key: true, value: true, timestamp: true, headers: 'opaque' });
      const { key = null, value, timestamp = this.#now, headers } = record;
      await this.#deliver(name, {
        key: key === null ? null : await whenReady(() => topic.key.serialize(key, name, 'key')),
        value: value === null ? null : await whenReady(() => topic.value.serialize(value, name, 'value')),
        timestamp: toTimestamp(timestamp),
        headers: serializeHeaders(name, headers)?.map((header) => [header.key, header.value]) ?? [],
      });
      await this.#settle();
    }
  }

  async read(topic: AnyTopic): Promise<(Row<unknown, unknown> & { readonly headers: Headers })[]> {
    checkTopic('read()', topic);
    const { onFailure } = this.#config;
    const letters = typeof onFailure === 'object' ? onFailure.topic : undefined;
    if (
      typeof letters !== 'function' &&
      letters !== topic.name &&
      !this.graph.build().nodes.some(({ choosesTopics }) => choosesTopics) &&
      !this.#start().topology.outputs.includes(topic.name)
    )
      throw invalidArgument(`the topology does not write the topic ${topic.name}.`);
    const rows = [];
    for (const record of this.#unread.get(topic.name)?.splice(0) ?? [])
      rows.push(await decode(topic, record));
    return rows;
  }

  async advance(ms: number): Promise<void> {
    this.#start();
    this.#now += checkInteger('ms', ms, 0);
    await this.#settle();
  }

  #start(): { readonly topology: Topology; readonly tasks: readonly Task[] } {
    if (this.#running !== undefined) return this.#running;
    const topology = this.graph.build();
    const retries = new RetryPolicy(this.#config.retry ?? {}, { integer: () => 0 });
    const host = {
      ...this.#config,
      topology,
      partitioning: new Partitioning(topology, new Map(topology.sources.map(({ topic }) => [topic, 1]))),
      counters: this.counters,
      // A test may use any timestamps.
      maxTimestampLead: Infinity,
      topicLimits: new Map(),
      reordersRecords: false,
      openStore: (name: string) => this.#state.open(name, 0),
      // An asynchronous call is real work, so its timeout is in real time.
      setTimer(delayMs: number, callback: () => void) {
        const timer = setTimeout(callback, delayMs);
        return { cancel: () => clearTimeout(timer) };
      },
      // A test does not wait for a backoff.
      retryDelay: (error: unknown, attempt: number) =>
        retries.nextDelay(error, attempt) === undefined ? undefined : 0,
      wake: () => this.#wake(),
      onFailed: () => {},
    };
    const tasks = topology.subtopologies.map((each) => new Task(host, each, 0, this.#now, this.#now));
    return (this.#running = { topology, tasks });
  }

  async #deliver(topic: string, output: Output): Promise<RawRecord> {
    const { topology, tasks } = this.#start();
    const { key, value, timestamp = this.#now, headers = [] } = output;
    const record: RawRecord = {
      topic,
      partition: 0,
      offset: this.#offset++,
      leaderEpoch: -1,
      timestamp,
      key: toBytes(key),
      value: toBytes(value),
      headers: LazyHeaders.of(Array.from(headers, ([name, bytes]) => [name, toBytes(bytes)])),
    };
    for (const input of tasks.flatMap(({ inputs }) => inputs))
      if (input.source.topic === topic) input.add([record], this.#offset);
    for (const { source, stores } of topology.globals)
      if (source!.topic === topic)
        applyGlobalRecord(
          this.#state.open(stores![0]!.name, 0),
          await decode({ ...source!, name: topic }, record),
        );
    return record;
  }

  /** Runs the tasks until none has work. */
  async #settle(): Promise<void> {
    const { tasks } = this.#start();
    for (const task of tasks) task.setTime(this.#now, this.#now);
    for (;;) {
      const woken = new Promise<void>((resolve) => (this.#wake = resolve));
      const task = tasks.find((each) => each.step());
      if (task !== undefined) await this.#commit(task);
      else if (tasks.some(({ waitingRecords }) => waitingRecords > 0)) await woken;
      else if (!this.#advanceIdleClocks(tasks)) return;
    }
  }

  #advanceIdleClocks(tasks: readonly Task[]): boolean {
    const clock = tasks.flatMap(({ clocks }) => clocks).find((each) => each.wanted() !== undefined);
    clock?.advance(clock.wanted()!);
    return clock !== undefined;
  }

  async #commit(task: Task): Promise<void> {
    for (const store of task.stores.values()) {
      const changes = store.seal();
      if (changes !== undefined) store.commit(changes);
    }
    while (this.#state.maintain(0));
    for (const [topic, outputs] of task.takeOutputs())
      for (const output of outputs) {
        const record = await this.#deliver(topic, output);
        if (!this.#unread.has(topic)) this.#unread.set(topic, []);
        this.#unread.get(topic)!.push(record);
      }
    await task.notReady?.load();
    task.notReady = undefined;
  }
}

const toBytes = (part: Uint8Array | string | null): Uint8Array | null =>
  typeof part === 'string' ? Buffer.from(part) : part;

function decode({ name, ...serdes }: AnyTopic, record: RawRecord) {
  const { timestamp, headers } = record;
  const read = (part: 'key' | 'value'): unknown =>
    record[part] === null ? null : serdes[part].deserialize(record[part], name, part, headers);
  return whenReady(() => ({ key: read('key'), value: read('value'), timestamp, headers }));
}

async function whenReady<T>(useSerde: () => T): Promise<T> {
  for (;;)
    try {
      return useSerde();
    } catch (error) {
      if (!(error instanceof SerdeNotReadyError)) throw error;
      await error.load();
    }
}
