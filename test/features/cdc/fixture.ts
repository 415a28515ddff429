// A database of its own, a topic prefix and a source in this process, for one case of the cdc suite.
import assert from 'node:assert/strict';
import { cdcConnectors } from '@moldau/cdc';
import { connect, type ConsumerRecord, type Kafka } from '@moldau/client';
import {
  type ConnectorStatus,
  type RawConfig,
  startConnectors,
  type RunningConnectors,
  verifySources,
} from '@moldau/connect';
import { type LoggedEvent, recordInto, takeOver } from '@moldau/connect/test-support';
import { eventually, waitUntil } from '@moldau/runtime/test-support';
import type { TestBroker } from '@moldau/testing';
import { BrokerProcess } from '../../harness/broker-process.ts';
import { PostgresServer } from '../../harness/postgres-server.ts';
import { describeBehavior } from './table-behavior.ts';

/** The time without progress that ends a case. Beside other suites, the largest COPY can take minutes. */
const TIMEOUT = { timeoutMs: 300_000, intervalMs: 50 };
/** For a condition that runs queries. Frequent ones would slow every case. */
export const QUERY_WAIT = { ...TIMEOUT, intervalMs: 400 };

export type CaseTable = Readonly<Record<string, (fixture: Fixture) => Promise<string | void>>>;

export interface RunOptions {
  readonly short: boolean;
  readonly seed: number;
  readonly scratch: () => string;
}

interface Services {
  readonly broker: TestBroker;
  readonly postgres: PostgresServer;
}

export type RawRecord = ConsumerRecord<string, Uint8Array | null, Uint8Array | null>;

// oxlint-disable-next-line typescript/no-explicit-any -- a test's assertions check the shape.
export type Json = any;

/** A record whose key and value are JSON. */
export interface ChangeEvent {
  readonly key: Json;
  readonly value: Json;
  readonly record: RawRecord;
}

let fixtures = 0;

export class Fixture implements AsyncDisposable {
  /** The name of the database, and the topic prefix. */
  readonly name = `db${++fixtures}`;
  readonly slot = `moldau_${this.name}`;
  readonly cleanup = new AsyncDisposableStack();
  readonly logged: LoggedEvent[] = [];
  readonly broker: TestBroker;
  kafka: Kafka;
  readonly options: RunOptions;
  postgres: PostgresServer;
  readonly #brokers: BrokerProcess[] = [];
  #source: RunningConnectors | undefined;
  /** The number of records that `follow` has received. */
  #followedCount = 0;

  private constructor({ broker, postgres }: Services, options: RunOptions) {
    this.broker = broker;
    this.postgres = postgres;
    this.options = options;
    this.kafka = connect({ brokers: broker.brokers });
  }

  static async open(services: Services, options: RunOptions): Promise<Fixture> {
    const fixture = new Fixture(services, options);
    await services.postgres.createDatabase(fixture.name);
    return fixture;
  }

  /** Moves the fixture to a server of its own, for a case that would disturb the others. */
  async useOwnServer(version = 18, config: readonly string[] = []): Promise<PostgresServer> {
    this.postgres = this.cleanup.use(await PostgresServer.start(version, config));
    await this.postgres.createDatabase(this.name);
    return this.postgres;
  }

  /** Starts a broker process, whose topics have three partitions. */
  async startBroker(data: string, flags: readonly string[] = [], port = 0): Promise<BrokerProcess> {
    const broker = new BrokerProcess(data, port, ['--set', 'num.partitions=3', ...flags]);
    this.#brokers.push(broker);
    await broker.start();
    return broker;
  }

  /** Moves the fixture to another broker, before anything has started. */
  async useBroker({ bootstrap }: BrokerProcess): Promise<void> {
    await this.kafka.close();
    this.kafka = connect({ brokers: [bootstrap], logger: recordInto([]) });
  }

  async takeOver(): Promise<void> {
    await takeOver(this.kafka);
  }

  async readSlot(expression: string): Promise<unknown> {
    const rows = await this.sql(
      `select ${expression} as value from pg_replication_slots where slot_name = '${this.slot}'`,
    );
    return rows[0]?.value;
  }

  sql(text: string): Promise<Record<string, Json>[]> {
    return this.postgres.sql(text, this.name);
  }

  async connect(): ReturnType<PostgresServer['connect']> {
    return this.cleanup.use(await this.postgres.connect(this.name));
  }

  config(overrides: RawConfig = {}): RawConfig {
    return {
      'connector.class': 'postgres-source',
      'connection.url': this.postgres.url(this.name),
      'topic.prefix': this.name,
      'schema.include.list': '.*',
      ...overrides,
    };
  }

  /** The converters for Avro, with the broker's registry. */
  get avro(): RawConfig {
    return {
      'key.converter': 'avro',
      'key.converter.schema.registry.url': this.broker.schemaRegistryUrl,
      'value.converter': 'avro',
      'value.converter.schema.registry.url': this.broker.schemaRegistryUrl,
    };
  }

  verify(overrides?: RawConfig): Promise<readonly string[]> {
    return verifySources({ plugins: cdcConnectors, connectors: { [this.name]: this.config(overrides) } });
  }

  /** Stops the running source, if any, and starts another. */
  async launch(overrides?: RawConfig): Promise<void> {
    await this.stop();
    this.logged.length = 0;
    this.#source = await startConnectors({
      plugins: cdcConnectors,
      kafka: this.kafka,
      connectors: { [this.name]: this.config(overrides) },
      logger: recordInto(this.logged),
    });
    // The cases read a failure from the status.
    this.#source.stopped.catch(() => {});
  }

  /** Like `launch`, but also waits until the source is streaming, and its initial snapshot has ended. */
  async start(overrides?: RawConfig): Promise<void> {
    await this.launch(overrides);
    await this.waitForLog('postgres.streaming');
    // After a transient error, such as a slow registry, the initial snapshot continues beside the stream.
    const events = new Set(this.logged.map(({ event }) => event));
    if (events.has('postgres.creating_slot') && events.has('source.retrying'))
      await this.until(() => this.status.tables?.every(({ state }) => !/waiting|copying/.test(state)));
  }

  async stop(): Promise<void> {
    await this.#source?.close();
    this.#source = undefined;
  }

  async stopAndRelease(): Promise<void> {
    await this.stop();
    await this.until(async () => (await this.readSlot('active')) === false);
  }

  /** Stops the source, and moves its slot past these statements. */
  async loseChanges(statements: string): Promise<void> {
    await this.stopAndRelease();
    await this.sql(statements);
    await this.sql(`select pg_replication_slot_advance('${this.slot}', pg_current_wal_lsn())`);
  }

  get status(): ConnectorStatus {
    return this.#source!.status.connectors[0]!;
  }

  /**
   * Resolves to the first result other than undefined or false. Fails early if the source does. A change of
   * its status and a followed record are progress.
   */
  async until<T>(condition: () => T | undefined | false | Promise<T | undefined | false>): Promise<T> {
    const message = (): string =>
      `${String(condition)}, after ${this.#followedCount} records: ${JSON.stringify(this.#source?.status)}`;
    let nextCheckMs = 0;
    return await waitUntil<T>(
      async () => {
        assert.notEqual(
          this.#source?.status.connectors[0]!.state,
          'failed',
          this.#source?.status.connectors[0]!.reason ?? '',
        );
        if (performance.now() < nextCheckMs) return false;
        const result = condition();
        if (!(result instanceof Promise)) return result;
        const value = await result;
        nextCheckMs = performance.now() + QUERY_WAIT.intervalMs;
        return value || false;
      },
      { ...TIMEOUT, message },
    );
  }

  async waitForLog(name: string, count = 1): Promise<void> {
    await this.until(() => this.logged.filter(({ event }) => event === name).length >= count);
  }

  async waitForFailure(pattern: RegExp): Promise<void> {
    await waitUntil(() => this.status.state === 'failed', {
      ...TIMEOUT,
      message: () => JSON.stringify(this.status),
    });
    assert.match(this.status.reason!, pattern);
  }

  /** Waits until the status says that a table is set aside for this reason. */
  async waitUntilSetAside(pattern: RegExp): Promise<void> {
    await this.until(() => /is set aside/.test(this.status.reason ?? ''));
    assert.match(this.status.reason!, pattern);
  }

  /** Follows a topic as a `read_committed` consumer. The result grows as records arrive. */
  follow(topic: string, partition = 0, cleanup = this.cleanup): RawRecord[] {
    const records: RawRecord[] = [];
    const consumer = cleanup.use(this.kafka.consumer({ assign: [{ topic, partition }], from: 'earliest' }));
    void (async () => {
      for await (const record of consumer) {
        records.push(record);
        this.#followedCount++;
      }
    })().catch(() => {});
    return records;
  }

  /** Returns the first events of a table, after there are at least `count`. */
  async events(table: string, count: number): Promise<ChangeEvent[]> {
    const records = this.follow(
      `${this.name}.${table.includes('.') || table === 'message' ? '' : 'public.'}${table}`,
    );
    await this.until(() => records.length >= count);
    return records.map(toEvent);
  }

  /** Returns the events that were set aside, after there are at least `count`. */
  async rejectedEvents(count: number): Promise<{ readonly reason: string; readonly content: string }[]> {
    const records = this.follow(`${this.name}.rejected`);
    const findEnds = (): number[] =>
      records.flatMap(({ headers }, index) => (/^(\d+)\/\1$/.test(headers.text('part')!) ? index + 1 : []));
    await this.until(() => findEnds().length >= count);
    return findEnds().map((end, index, ends) => ({
      reason: records[end - 1]!.headers.text('reason')!,
      content: Buffer.concat(records.slice(ends[index - 1], end).map(({ value }) => value!)).toString(),
    }));
  }

  /** Starts our sink, which copies the topics of these tables into a new database. Returns its name. */
  async replicate(schema: string, tables: readonly string[], overrides: RawConfig = {}): Promise<Replica> {
    const database = `${this.name}_copy`;
    await this.postgres.createDatabase(database);
    await this.postgres.sql(schema, database);
    const sink = sinkConfig(
      this.postgres.url(database),
      tables.map((table) => `${this.name}.public.${table}`),
      overrides,
    );
    const start = async (): Promise<RunningConnectors> => {
      const started = await startConnectors({
        plugins: cdcConnectors,
        kafka: this.kafka,
        connectors: { [database]: sink },
      });
      started.stopped.catch(() => {});
      return this.cleanup.use(started);
    };
    let running = await start();
    const assertEqual = async (columns?: readonly string[]): Promise<void> => {
      for (const table of tables) {
        const [copy, original] = await Promise.all(
          [database, this.name].map((name) => dump(this.postgres, name, table, columns)),
        );
        const { reason = '' } =
          [running.status.connectors[0]!, this.status].find((each) => each.reason !== undefined) ?? {};
        assertSameRows(copy!, original!, `${table} ${reason}`);
      }
    };
    return {
      status: () => running.status.connectors[0]!,
      waitUntilSameBehavior: (omitted) =>
        eventually(async () => {
          for (const table of tables) {
            const describe = (name: string) =>
              describeBehavior((text) => this.postgres.sql(text, name), table, omitted);
            assertSameRows(await describe(database), await describe(this.name), table);
          }
        }, QUERY_WAIT),
      async restart() {
        await running.close();
        running = await start();
      },
      waitUntilEqual: async (columns) => {
        const hasFailed = (): boolean =>
          [running.status.connectors[0]!, this.status].some(({ state }) => state === 'failed');
        await eventually(async () => (hasFailed() ? undefined : await assertEqual(columns)), QUERY_WAIT);
        await assertEqual(columns);
      },
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    await this.cleanup.disposeAsync();
    await this.kafka.close();
    for (const broker of this.#brokers) await broker.kill();
  }
}

export interface Replica {
  status(): ConnectorStatus;
  restart(): Promise<void>;
  /**
   * Fails with the difference if the tables do not become equal.
   *
   * @param columns compares these one by one, which gives a readable difference
   */
  waitUntilEqual(columns?: readonly string[]): Promise<void>;
  /** Compares the types, the constraints, the sort orders and the aggregates of all other columns. */
  waitUntilSameBehavior(omitted?: readonly string[]): Promise<void>;
}

/** A table that cannot continue fails the task instead of being set aside. */
export const WITHOUT_REPAIRS = { 'event.processing.failure.handling.mode': 'fail' };

/** Lets a repetitive value exceed `max.message.bytes`. */
export const UNCOMPRESSED = { 'producer.override.compression.type': 'none' };

/** JSON with schemas, as Kafka Connect's default. */
export const WITH_SCHEMAS = {
  'key.converter': 'org.apache.kafka.connect.json.JsonConverter',
  'value.converter': 'org.apache.kafka.connect.json.JsonConverter',
};

export function sinkConfig(url: string, topics: readonly string[], overrides: RawConfig): RawConfig {
  return {
    'connector.class': 'debezium-postgres',
    'connection.url': url,
    topics,
    'collection.name.format': '${source.table}',
    'insert.mode': 'upsert',
    'primary.key.mode': 'record_key',
    'delete.enabled': true,
    'truncate.enabled': true,
    'quote.identifiers': true,
    ...WITH_SCHEMAS,
    ...overrides,
  };
}

/** Returns the rows of a table as text, sorted. Large rows are hashed. */
export async function dump(
  server: PostgresServer,
  database: string,
  table: string,
  columns?: readonly string[],
): Promise<string[]> {
  const texts = columns?.map((name) => `format('%s ${name} %s', id, row(${name}))`).join() ?? 't::text';
  const rows = await server.sql(
    `select case when length(x) > 500 then left(x, 50) || md5(x) else x end as row from "${table}" t, unnest(array[${texts}]) x order by 1`,
    database,
  );
  return rows.map(({ row }) => row as string);
}

export function assertSameRows(copy: readonly string[], original: readonly string[], subject: string): void {
  const only = (a: readonly string[], b: readonly string[]): string[] =>
    [...new Set(a).difference(new Set(b))].slice(0, 8);
  const difference = {
    missing: only(original, copy),
    extra: only(copy, original),
    rows: [original.length, copy.length],
  };
  assert.ok(copy.join('\n') === original.join('\n'), `${subject}: ${JSON.stringify(difference)}`);
}

export function toEvent(record: RawRecord): ChangeEvent {
  const parse = (bytes: Uint8Array | null): unknown => bytes && JSON.parse(Buffer.from(bytes).toString());
  return { key: parse(record.key), value: parse(record.value), record };
}

/** Describes an event as its operation and its key, such as `c1`. A tombstone is `-1`. */
export function brief({ key, value }: ChangeEvent): string {
  return `${value?.op ?? '-'}${key === null ? '' : Object.values(key).join('/')}`;
}
