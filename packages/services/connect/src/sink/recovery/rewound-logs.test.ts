// Tier: slow, because it restores a broker for each case.
// Tests running sinks while the broker is restored from a copy of its data directory, in simulated time.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DAY, MINUTE, SECOND, SimulatedConnect } from '../../../test-support/simulated-connect.ts';
import { defineSink, type SinkDefinition } from '../../api/connector.ts';
import type { PartitionWriter, SinkWriter, UndoneInserts } from '../../api/writer-api.ts';
import { startConnectors, type RunningConnectors } from '../../process/start-connectors.ts';

/** A destination that stores its offset and history with the records, which are `value@id`. */
class Destination {
  readonly records: string[] = [];
  /** While this is false, records stay in the writer's buffer. */
  isFlushing = true;
  stored: { next: number; history?: string } = { next: 0 };

  get sink(): SinkDefinition {
    const open = () => ({ storesHistory: true, openPartition: async () => this.#openWriter() });
    return defineSink({ name: 'own', doc: '', configDef: {}, storesOffsets: true, open });
  }

  #openWriter(): PartitionWriter {
    let buffer: string[] = [];
    let next = 0;
    let history: (next: number) => string;
    const writer: PartitionWriter & { position: number } = {
      position: this.stored.next,
      history: this.stored.history,
      start(start) {
        writer.position = start.position;
        history = start.history;
      },
      async put(records, end) {
        buffer.push(...records.map((record) => `${String(record.value)}@${record.id}`));
        next = end;
      },
      flush: async () => {
        if (!this.isFlushing || buffer.length === 0) return writer.position;
        this.records.push(...buffer);
        buffer = [];
        this.stored = { next, history: history(next) };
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
      for (const record of records) documents.set(record.id, Number(record.value));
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
      let running = await start();
      await simulation.sleep(20 * SECOND);
      await simulation.produce('clicks', 1, 2);
      await simulation.sleep(20 * SECOND);
      if (!isRunning) await running.close();
      await simulation.kafka.admin.topics.delete('clicks');
      await simulation.createTopic('clicks');
      await simulation.produce('clicks', 3, 4, 5);
      if (!isRunning) running = await start();
      await simulation.sleep(60 * SECOND);
      assert.deepEqual(destination.records, ['1@0', '2@1', `3@${NEW}`, `4@${NEW + 1}`, `5@${NEW + 2}`]);
      assert.match(running.status.connectors[0]!.warning!, /continued at 0\./);
      await running.close();
    }));

void test('a destination that has only an offset continues there', () =>
  SimulatedConnect.run(async (simulation) => {
    const destination = new Destination();
    destination.stored = { next: 2 };
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1, 2, 3);
    const running = await run(simulation, destination.sink);
    await simulation.sleep(20 * SECOND);
    assert.deepEqual([destination.records, running.status.connectors[0]!.warning], [['3@2'], undefined]);
    await running.close();
  }));

for (const isRunning of [true, false])
  void test(`a ${isRunning ? 'running' : 'stopped'} replica deletes lost rows, although no record follows`, () =>
    SimulatedConnect.run(async (simulation) => {
      const replica = new Replica();
      const values = Array.from({ length: 4 }, (_, index) => index);
      await simulation.createTopic('clicks');
      await simulation.produce('clicks', ...values.slice(0, 2));
      let running = await run(simulation, replica.sink);
      await simulation.sleep(20 * SECOND);
      const backup = await simulation.backUp();
      await simulation.produce('clicks', ...values.slice(2));
      await simulation.sleep(20 * SECOND);
      if (!isRunning) await running.close();
      await restore(simulation, backup);
      if (!isRunning) running = await run(simulation, replica.sink);
      await simulation.sleep(60 * SECOND);
      assert.deepEqual([...replica.rows.keys()].map(Number), values.slice(0, 2));
      assert.match(running.status.connectors[0]!.warning!, /has deleted 2 of the rows/);
      await running.close();
    }));

void test('a replica that has deleted rows reads from the rewind, although its group is further', () =>
  SimulatedConnect.run(async (simulation) => {
    const replica = new Replica();
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1);
    const backup = await simulation.backUp();
    await simulation.produce('clicks', 2);
    const first = await run(simulation, replica.sink);
    await simulation.sleep(20 * SECOND);
    await first.close();
    await restore(simulation, backup, 2, 3);
    const offsets = [{ topic: 'clicks', partition: 0, offset: 3 }];
    (await simulation.kafka.admin.groups.alterOffsets('connect-shop', offsets)).orThrow();
    const second = await run(simulation, replica.sink);
    await simulation.sleep(20 * SECOND);
    assert.deepEqual([...replica.rows.keys()], ['1', '2', '3']);
    await second.close();
  }));

void test('a replica deletes the rows of a transaction that a restore has aborted, after the takeover', () =>
  SimulatedConnect.run(async (simulation) => {
    const replica = new Replica();
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1);
    const running = await run(simulation, replica.sink);
    const backup = await simulation.kafka.producer({ transactionalId: 'source' }).transaction(async (tx) => {
      await tx.send('clicks', { value: '2' });
      await tx.send('clicks', { value: '3' });
      return await simulation.backUp();
    });
    await simulation.sleep(20 * SECOND);
    assert.equal(replica.rows.size, 3);
    await backup();
    await simulation.sleep(150 * SECOND);
    assert.equal(replica.rows.size, 3);
    await simulation.takeOver();
    await simulation.sleep(10 * SECOND);
    assert.deepEqual([...replica.rows.keys()], ['1']);
    await running.close();
  }));

void test('a replica deletes no row of another producer within an aborted transaction, and says so', () =>
  SimulatedConnect.run(async (simulation) => {
    const replica = new Replica();
    await simulation.createTopic('clicks');
    const running = await run(simulation, replica.sink);
    const backup = await simulation.kafka.producer({ transactionalId: 'source' }).transaction(async (tx) => {
      await tx.send('clicks', { value: '1' });
      await simulation.produce('clicks', 2);
      await tx.send('clicks', { value: '3' });
      return await simulation.backUp();
    });
    await simulation.sleep(20 * SECOND);
    assert.equal(replica.rows.size, 3);
    await restore(simulation, backup);
    await simulation.sleep(90 * SECOND);
    assert.deepEqual([...replica.rows.keys()], ['1', '2']);
    assert.match(running.status.connectors[0]!.warning!, /may have kept others/);
    await running.close();
  }));

void test('a running sink stops when its broker becomes a drill, and outlasts its retry limit', () =>
  SimulatedConnect.run(async (simulation) => {
    const destination = new Destination();
    await simulation.createTopic('clicks');
    const running = await run(simulation, destination.sink, { 'errors.retry.timeout': 0 });
    destination.isFlushing = false;
    await simulation.produce('clicks', 1);
    await simulation.sleep(10 * SECOND);
    await simulation.startDrill();
    await simulation.sleep(4 * SECOND);
    destination.isFlushing = true;
    await simulation.produce('clicks', 2);
    await simulation.sleep(MINUTE);
    assert.deepEqual(destination.records, []);
    assert.match(running.status.connectors[0]!.reason!, /is a drill/);
    await simulation.takeOver();
    await simulation.sleep(5 * SECOND);
    assert.deepEqual([destination.records, running.status.connectors[0]!.state], [['1@0', '2@1'], 'running']);
    await running.close();
  }));

for (const [worker, copy] of [
  ['running', 'drill'],
  ['new', 'drill'],
  ['running', 'snapshot'],
  ['new', 'snapshot'],
])
  void test(`a ${worker} worker changes no replica on a ${copy}, until that takes over`, () =>
    SimulatedConnect.run(async (simulation) => {
      const replica = new Replica();
      await simulation.createTopic('clicks');
      await simulation.produce('clicks', 1);
      if (copy === 'drill') await simulation.startDrill();
      const backup = await simulation.backUp();
      if (copy === 'drill') await simulation.takeOver();
      await simulation.produce('clicks', 2);
      let running = await run(simulation, replica.sink);
      await simulation.sleep(20 * SECOND);
      if (worker === 'new') await running.close();
      await backup();
      await simulation.produce('clicks', 3);
      if (worker === 'new') running = await run(simulation, replica.sink);
      await simulation.sleep(60 * SECOND);
      assert.deepEqual([...replica.rows.keys()], ['1', '2']);
      assert.match(running.status.connectors[0]!.reason!, new RegExp(`a ${copy}.*"moldau takeover"`));
      await simulation.takeOver();
      await simulation.sleep(10 * SECOND);
      assert.deepEqual(
        [[...replica.rows.keys()], running.status.connectors[0]!.state],
        [['1', '3'], 'running'],
      );
      await running.close();
    }));

void test('a replica keeps its rows if the topic is recreated, and the broker restarts', () =>
  SimulatedConnect.run(async (simulation) => {
    const replica = new Replica();
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1);
    const first = await run(simulation, replica.sink);
    await simulation.sleep(20 * SECOND);
    await first.close();
    await simulation.kafka.admin.topics.delete('clicks');
    await simulation.createTopic('clicks');
    await simulation.backUp();
    await simulation.produce('clicks', 2);
    const second = await run(simulation, replica.sink);
    await simulation.sleep(60 * SECOND);
    assert.deepEqual([...replica.rows.keys()], ['1', '2']);
    assert.match(second.status.connectors[0]!.warning!, /the destination keeps those/);
    await second.close();
  }));

for (const policy of ['delete', 'compact'])
  void test(`a restart after an idle week changes no replica of a topic with the policy ${policy}`, () =>
    SimulatedConnect.run(async (simulation) => {
      const { kafka } = simulation;
      const replica = new Replica();
      const configs = { 'cleanup.policy': policy };
      await kafka.admin.topics.create({ topic: 'clicks', partitions: 1, configs });
      const producer = kafka.producer({ transactionalId: 'source' });
      const send = (value: string) => producer.transaction((tx) => tx.send('clicks', { key: 'k', value }));
      await send('1');
      await send('2');
      const first = await run(simulation, replica.sink);
      await simulation.sleep(20 * SECOND);
      await first.close();
      for (const days of [8, 2]) {
        await simulation.skip(days * DAY);
        await simulation.sleep(6 * MINUTE);
      }
      await simulation.backUp();
      const second = await run(simulation, replica.sink);
      await simulation.sleep(60 * SECOND);
      const { state, warning } = second.status.connectors[0]!;
      assert.deepEqual([[...replica.rows.keys()], state, warning], [['1', '2'], 'running', undefined]);
      await second.close();
    }));

void test('a replica reports that deleted rows can be missing until a record follows, also after a restart', () =>
  SimulatedConnect.run(async (simulation) => {
    const replica = new Replica();
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1);
    const backup = await simulation.backUp();
    await simulation.produce('clicks', 2);
    let running = await run(simulation, replica.sink);
    const isWaiting = () => running.status.connectors[0]!.warning!.includes('No record has followed');
    await simulation.sleep(20 * SECOND);
    await restore(simulation, backup);
    assert.equal(isWaiting(), true);
    const aborted = simulation.kafka.producer({ transactionalId: 'shop' }).transaction(async (open) => {
      await open.send('clicks', { value: '9' });
      throw new Error('declined');
    });
    await assert.rejects(aborted, /declined/);
    await simulation.sleep(20 * SECOND);
    await running.close();
    const commits = await simulation.kafka.admin.groups.committed('connect-shop');
    assert.ok(
      commits.every(({ offset }) => offset <= 1),
      'an aborted transaction is no record that follows',
    );
    running = await run(simulation, replica.sink);
    await simulation.sleep(20 * SECOND);
    assert.equal(isWaiting(), true);
    await simulation.produce('clicks', 2);
    await simulation.sleep(20 * SECOND);
    assert.equal(isWaiting(), false);
    await running.close();
  }));

for (const deletions of [1, 2])
  void test(`sinks have each record once after ${deletions} deletions of their topic are undone`, () =>
    SimulatedConnect.run(async (simulation) => {
      const { topics } = simulation.kafka.admin;
      const { destination, documents, start } = createTableAndIndex(simulation);
      const sent: number[] = [];
      const send = async (): Promise<void> => {
        sent.push(sent.length);
        await simulation.produce('clicks', sent.at(-1)!);
        await simulation.sleep(10 * SECOND);
      };
      await simulation.createTopic('clicks');
      for (let count = 0; count < deletions; count++) {
        const stopped = await start();
        await send();
        await stopped.close();
        await send();
        await topics.delete('clicks');
        await simulation.createTopic('clicks');
      }
      const running = await start();
      await send();
      destination.isFlushing = false;
      await send();
      for (let count = 0; count < deletions; count++) await topics.undelete('clicks');
      destination.isFlushing = true;
      await send();

      for (const values of [
        destination.records.map((record) => Number.parseInt(record)),
        [...documents.values()],
      ])
        assert.deepEqual(
          values.sort((a, b) => a - b),
          sent,
        );
      for (const { warning } of running.status.connectors) assert.equal(warning, undefined);
      await running.close();
    }));

for (const successorRecords of [0, 3])
  for (const laterRecords of [0, 1])
    void test(`running sinks report no loss after an undeletion that appends ${successorRecords} records, and ${laterRecords} more`, () =>
      SimulatedConnect.run(async (simulation) => {
        const { topics } = simulation.kafka.admin;
        const { destination, documents, start } = createTableAndIndex(simulation);
        let sent = 0;
        const send = async (count: number): Promise<void> => {
          for (let index = 0; index < count; index++) await simulation.produce('clicks', sent++);
          await simulation.sleep(MINUTE);
        };
        await simulation.createTopic('clicks');
        // The sinks then also open idle partitions.
        await simulation.takeOver();
        await using running = await start();
        await send(2);
        await topics.delete('clicks');
        await simulation.createTopic('clicks');
        await send(successorRecords);
        await topics.undelete('clicks');
        await send(laterRecords);
        assert.deepEqual([destination.records.length, documents.size], [sent, sent]);
        assert.deepEqual(
          running.status.connectors.map(({ warning }) => warning),
          [undefined, undefined],
        );
      }));

void test('running sinks go back for an undeleted topic that they have never read, without a new record', () =>
  SimulatedConnect.run(async (simulation) => {
    const { topics } = simulation.kafka.admin;
    const { destination, documents, start } = createTableAndIndex(simulation);
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 1);
    await topics.delete('clicks');
    await simulation.createTopic('clicks');
    await simulation.produce('clicks', 2);
    await using _running = await start();
    await simulation.sleep(MINUTE);
    await topics.undelete('clicks');
    await simulation.sleep(MINUTE);
    assert.deepEqual(destination.records, ['2@0', `1@${NEW}`]);
    assert.deepEqual([...documents.values()], [2, 1]);
  }));
