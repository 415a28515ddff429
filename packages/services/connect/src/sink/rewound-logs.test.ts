// Tier: ci, because it restores a broker for each case.
// Tests running sinks while the broker is restored from a copy of its data directory, in simulated time.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { uniqueOffset } from '@moldau/protocol/records/generations';
import { DAY, MINUTE, SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { defineSink, type SinkDefinition } from '../api/connector.ts';
import type { PartitionWriter, SinkWriter, UndoneInserts } from '../api/writer-api.ts';
import { startConnectors, type RunningConnectors } from '../process/start-connectors.ts';

/** A destination that stores its offset and history with the records, which are `value@uniqueOffset`. */
class Destination {
  readonly records: string[] = [];
  /** While this is false, records stay in the writer's buffer. */
  isFlushing = true;
  stored: { next: number; history?: string } = { next: 0 };

  get sink(): SinkDefinition {
    const open = () => ({ openPartition: async () => this.#openWriter() });
    return defineSink({ name: 'own', doc: '', configDef: {}, storesOffsets: true, open });
  }

  #openWriter(): PartitionWriter {
    let buffer: string[] = [];
    let next = 0;
    let history: () => string;
    const writer: PartitionWriter & { position: number } = {
      position: this.stored.next,
      history: this.stored.history,
      start(start) {
        writer.position = start.position;
        history = start.history;
      },
      async put(records, end) {
        buffer.push(...records.map((record) => `${String(record.value)}@${uniqueOffset(record)}`));
        next = end;
      },
      flush: async () => {
        if (!this.isFlushing || buffer.length === 0) return writer.position;
        this.records.push(...buffer);
        buffer = [];
        this.stored = { next, history: history() };
        return (writer.position = next);
      },
      discard: async () => {},
    };
    return writer;
  }
}

/** A replica whose rows are the values of its records. It deletes the rows of lost records. */
class Replica {
  readonly rows = new Map<string, number>();
  #history: string | undefined;

  get sink(): SinkDefinition {
    const writer: SinkWriter = {
      write: async (records) => {
        for (const { value, offset } of records) this.rows.set(String(value), offset);
      },
      histories: {
        read: async () => this.#history,
        update: async (_, change) => void (this.#history = change(this.#history) ?? this.#history),
      },
      trackInserts: () => ({ add: async () => {}, undo: async ({ offset }) => this.#undo(offset) }),
    };
    return defineSink({ name: 'own', doc: '', configDef: {}, open: () => writer });
  }

  #undo(from: number): UndoneInserts {
    const { size } = this.rows;
    for (const [row, offset] of this.rows) if (offset >= from) this.rows.delete(row);
    return { deletedRows: size - this.rows.size, keepsRows: false, hasEverDeleted: true };
  }
}

function run(simulation: SimulatedConnect, sink: SinkDefinition, config = {}): Promise<RunningConnectors> {
  return startConnectors({
    kafka: simulation.connect('worker'),
    plugins: [sink],
    connectors: { shop: { 'connector.class': sink.name, topics: 'clicks', ...config } },
    logger: simulation.logger,
  });
}

/** Restores the backup, takes over, and produces the values before the worker reaches the broker again. */
async function restore(simulation: SimulatedConnect, backup: () => Promise<void>, ...values: number[]) {
  const heal = simulation.isolate('worker');
  await backup();
  await simulation.takeOver();
  await simulation.produce('clicks', ...values);
  heal();
  await simulation.sleep(60 * SECOND);
}

function createTableAndIndex(simulation: SimulatedConnect) {
  const destination = new Destination();
  const documents = new Map<bigint, number>();
  let history: string | undefined;
  const writer: SinkWriter = {
    write: async (records) => {
      for (const record of records)
        documents.set(uniqueOffset(record.original ?? record), Number(record.value));
    },
    histories: {
      read: async () => history,
      update: async (_, change) => void (history = change(history) ?? history),
    },
  };
  const start = () =>
    startConnectors({
      kafka: simulation.connect('worker'),
      plugins: [destination.sink, defineSink({ name: 'index', doc: '', configDef: {}, open: () => writer })],
      connectors: {
        own: { 'connector.class': 'own', topics: 'clicks' },
        index: { 'connector.class': 'index', topics: 'clicks' },
      },
      logger: simulation.logger,
    });
  return { destination, documents, start };
}

const NEW = 1_000_000_000_000_000;

for (const added of [[5], [5, 6], [5, 6, 7]])
  void test(`a running sink continues after a restore that is followed by ${added.length} records`, () =>
    SimulatedConnect.run(async (simulation) => {
      const destination = new Destination();
      await simulation.createTopic('clicks');
      await simulation.produce('clicks', 1, 2);
      const running = await run(simulation, destination.sink);
      await simulation.sleep(20 * SECOND);
      const backup = await simulation.backUp();
      await simulation.produce('clicks', 3, 4);
      await simulation.sleep(60 * SECOND);
      assert.equal(running.status.connectors[0]!.warning, undefined);
      await restore(simulation, backup, ...added);
      const expected = added.map((value, index) => `${value}@${NEW + 2 + index}`);
      assert.deepEqual(destination.records, ['1@0', '2@1', '3@2', '4@3', ...expected]);
      assert.match(
        running.status.connectors[0]!.warning!,
        /clicks-0 was rewound.*offset 4, and continued at 2\./,
      );
      await running.close();
    }));

void test('a sink repeats no record if a snapshot is restored, even for the second time', () =>
  SimulatedConnect.run(async (simulation) => {
    const destination = new Destination();
    const range = (from: number, to: number) => Array.from({ length: to - from }, (_, index) => from + index);
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', ...range(0, 50));
    const backup = await simulation.backUp();
    await simulation.produce('clicks', ...range(50, 200));
    const running = await run(simulation, destination.sink);
    await simulation.sleep(20 * SECOND);
    await restore(simulation, backup, 200, 201);
    await restore(simulation, backup, 202);
    const expected = [`200@${NEW + 50}`, `201@${NEW + 51}`, `202@${2 * NEW + 50}`];
    assert.deepEqual(destination.records.slice(200), expected);
    await running.close();
  }));

void test('a sink reads its buffered records again if the log is rewound to a later offset', () =>
  SimulatedConnect.run(async (simulation) => {
    const destination = new Destination();
    destination.isFlushing = false;
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1, 2);
    const running = await run(simulation, destination.sink);
    await simulation.sleep(20 * SECOND);
    const backup = await simulation.backUp();
    await simulation.produce('clicks', 3);
    await simulation.sleep(3 * SECOND);
    await restore(simulation, backup, 4);
    destination.isFlushing = true;
    await running.close();
    assert.deepEqual(destination.records, ['1@0', '2@1', '4@2']);
  }));

void test('a sink that rejoins its group reports that the log has lost its buffered records', () =>
  SimulatedConnect.run(async (simulation) => {
    const destination = new Destination();
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1, 2);
    const running = await run(simulation, destination.sink);
    await simulation.sleep(20 * SECOND);
    const backup = await simulation.backUp();
    destination.isFlushing = false;
    await simulation.produce('clicks', 3);
    await simulation.sleep(20 * SECOND);
    await restore(simulation, () => backup().then(() => simulation.sleep(60 * SECOND)), 4);
    assert.match(running.status.connectors[0]!.warning!, /offset 3, and continued at 2\./);
    destination.isFlushing = true;
    await running.close();
    assert.deepEqual(destination.records, ['1@0', '2@1', '4@2']);
  }));

void test('a sink that stores nothing notices a restore, even if it has read nothing since its start', () =>
  SimulatedConnect.run(async (simulation) => {
    const values: unknown[] = [];
    const sink = defineSink({
      name: 'own',
      doc: '',
      configDef: {},
      open: () => ({ write: async (records) => void values.push(...records.map(({ value }) => value)) }),
    });
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1, 2);
    const backup = await simulation.backUp();
    await simulation.produce('clicks', 3);
    const first = await run(simulation, sink);
    await simulation.sleep(20 * SECOND);
    await first.close();
    // On Apache Kafka, a partition can lose records while the group keeps its offsets.
    const committed = await simulation.kafka.admin.groups.committed('connect-shop');
    await restore(simulation, backup, 4, 5);
    (await simulation.kafka.admin.groups.alterOffsets('connect-shop', committed)).orThrow();
    const second = await run(simulation, sink);
    await simulation.sleep(20 * SECOND);
    assert.deepEqual(values, [1, 2, 3, 4, 5]);
    assert.match(second.status.connectors[0]!.warning!, /offset 3, and continued at 2\./);
    await second.close();
  }));

for (const isRunning of [true, false])
  void test(`a ${isRunning ? 'running' : 'stopped'} sink with latest reads all of a recreated topic`, () =>
    SimulatedConnect.run(async (simulation) => {
      const destination = new Destination();
      const start = () => run(simulation, destination.sink, { 'auto.offset.reset': 'latest' });
      await simulation.createTopic('clicks');
      // This copy has no committed offsets, which would make the sinks skip the returning records anyway.
    const whole = await simulation.backUp();
    let running = await start();
    await simulation.sleep(20 * SECOND);
    await restore(simulation, early, 4);
    await restore(simulation, whole, 5, 6);
    assert.deepEqual(
      destination.records.map((record) => Number.parseInt(record)),
      [1, 2, 3, 4, 5, 6],
    );
    assert.deepEqual([...documents.values()], [1, 2, 3, 4, 5, 6]);
    for (const { warning } of running.status.connectors) assert.doesNotMatch(warning!, /twice/);

    await restore(simulation, early, 7);
    await restore(simulation, partial, 8);
    await running.close();
    running = await start();
    await simulation.produce('clicks', 9);
    await simulation.sleep(20 * SECOND);
    for (const { warning } of running.status.connectors)
      assert.match(warning!, /twice.*offsets 1 to 4 of clicks-0/);
    await running.close();
  }));
