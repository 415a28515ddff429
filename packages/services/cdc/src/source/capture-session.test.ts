import assert from 'node:assert/strict';
import { test } from 'node:test';
import { overrideLimits } from '@moldau/primitives';
import { checkTopics, MESSAGE_OUTBOX, readEvents } from '../../test-support/check-topics.ts';
import type { ModelTable } from '../../test-support/postgres-model.ts';
import { parseSourceConfigs, SimulatedSource } from '../../test-support/simulated-source.ts';

interface Scenario {
  /** Runs without faults. Default: the source copies the table. */
  readonly prepare?: (source: SimulatedSource, orders: ModelTable) => Promise<void> | void;
  /** Starts the work that is interrupted. */
  readonly act: (source: SimulatedSource, orders: ModelTable) => void;
  /** Runs after each step. */
  readonly interfere?: (source: SimulatedSource, step: string) => void;
  /** A step that shows that the scenario does what its name says. */
  readonly reaches: string;
  readonly splits?: boolean;
  readonly routedTopic?: string;
}

const SMALL_LIMIT = 3;
const SPLIT_LIMITS = ['connect.atomic-changes', 'connect.repair-deleted-keys'];
/** A crash after one of these leaves the same state as a crash after the step before it. */
const LOOKUPS = new Set([
  'begin',
  'describe a relation',
  'describe the topics',
  'identify the system',
  'inspect the publication',
  'list the transactions',
  'look for a verifier',
  'read the definitions',
  'read the inclusion',
  'read the version',
  'read the visibility',
]);
const config = await parseSourceConfigs(MESSAGE_OUTBOX);
const ONE_PARTITION = { seed: 1, config, partitions: 1, routedTopic: undefined, maxLatencyMs: 0 };

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'the stream': {
    act: ({ writers }) => (writers.remaining = 10),
    reaches: 'receive',
  },
  'a split transaction': {
    async prepare(source) {
      source.model.createTable('items', 'keyed');
      await copy(source);
    },
    act: ({ writers, model }) => writers.fill(model.tables[1]!, 24),
    reaches: 'receive',
    splits: true,
  },
  'two reloads in one transaction': {
    act: ({ writers }, orders) => writers.reload([orders], [2, 3]),
    reaches: 'read keys',
  },
  'a split truncation of two tables': {
    async prepare(source) {
      source.writers.fill(source.model.createTable('items', 'keyed'), 8);
      await copy(source);
    },
    act: ({ writers, model }) => writers.reload(model.tables, [1]),
    reaches: 'read keys',
    splits: true,
  },
  'the initial snapshot': {
    prepare: ({ writers, model }) => writers.fill(model.createTable('log', 'keyless'), 4),
    act(source) {
      source.writers.remaining = 8;
      source.start();
    },
    reaches: 'fetch',
  },
  'a resumed snapshot': {
    prepare: (source, orders) =>
      new Promise((resolve) => {
        source.onStep = () => {
          if (readEvents(source.kafka, orders).length === 0) return undefined;
          resolve();
          return 'crash';
        };
        source.start();
      }),
    act: ({ writers }) => (writers.remaining = 5),
    reaches: 'emit a watermark',
  },
  'an incremental snapshot beside writers': {
    act(source) {
      const items = source.model.createTable('items', 'keyed');
      source.writers.fill(items, 4);
      // The stream lacks this change, so the snapshot must wait for it.
      source.writers.upsert(items, '1', 22);
      source.start();
    },
    interfere({ writers, model }, step) {
      if (step === 'begin' || step === 'read a chunk') writers.upsert(model.tables[1]!, '0');
    },
    reaches: 'emit a watermark',
  },
  'a repair after a migration': {
    act(source, orders) {
      source.model.migrate(orders, 'rewrite-keys');
      source.writers.remaining = 2;
      source.start();
    },
    reaches: 'read keys',
  },
  'the outbox': {
    act(source) {
      source.writers.fill(source.model.createTable('outbox', 'outbox'), 3);
      source.writers.sendsMessages = true;
      source.writers.remaining = 5;
      source.start();
    },
    reaches: 'read the copy',
    routedTopic: 'shop.public.outbox',
  },
};

for (const [name, scenario] of Object.entries(SCENARIOS))
  test(`the topics equal the tables after a crash at each step of ${name}`, async () => {
    using _limits = overrideLimits((limit) =>
      (scenario.splits === true ? SPLIT_LIMITS : ['connect.snapshot-chunk-rows']).includes(limit.name)
        ? SMALL_LIMIT
        : limit.usual,
    );
    const steps = await run(scenario);
    assert(steps.includes(scenario.reaches), `the steps are ${steps.join(', ')}`);
    for (const [index, step] of steps.entries()) {
      if (LOOKUPS.has(step)) continue;
      const crashed = await run(scenario, index).catch((cause: unknown) => {
        throw new Error(`A crash after step ${index} (${step}) has broken the source.`, { cause });
      });
      assert.deepEqual(
        crashed.slice(0, index + 1),
        steps.slice(0, index + 1),
        'the run is not deterministic',
      );
    }
  });

test('a source that crashes while it replaces an invalidated slot still repairs its topics', async () => {
  const source = new SimulatedSource({
    seed: 1,
    config,
    partitions: 3,
    routedTopic: undefined,
    maxLatencyMs: 0,
  });
  const orders = source.model.createTable('orders', 'keyed');
  await source.run(async () => {
    await copy(source);
    source.writers.fill(orders, 2);
    source.model.slot!.isInvalidated = true;
    source.onStep = (name) => (name === 'drop the slot' ? 'crash' : undefined);
    await copy(source);
  });
  checkTopics(source.model, source.kafka, { maySplit: false });
  assert.match((await source.findProblem())!, /Outbox events may be lost/);
});

test('a reload reads only the records since the previous truncation, and copies nothing', async () => {
  const source = new SimulatedSource(ONE_PARTITION);
  const orders = source.model.createTable('orders', 'keyed');
  const reads: string[] = [];
  await source.run(async () => {
    await copy(source);
    source.onStep = (name) => void (/^read (keys|a chunk)/.test(name) && reads.push(name));
    for (let round = 0; round < 4; round++) source.writers.reload([orders], [8]);
    await source.settle();
  });
  checkTopics(source.model, source.kafka, { maySplit: false });
  assert.deepEqual(reads, ['read keys', 'read keys', 'read keys']);
});

test('the keys of a new table can change before the source has read its definition', async () => {
  for (const migration of ['rewrite-keys', 'rename-key'] as const)
    for (const isRestarted of [false, true]) {
      const source = new SimulatedSource(ONE_PARTITION);
      const { model, kafka, writers } = source;
      model.createTable('orders', 'keyed');
      await source.run(async () => {
        await copy(source);
        const items = model.createTable('items', 'keyed');
        items.isPublished = true;
        if (isRestarted) source.start();
        writers.fill(items, 2);
        model.migrate(items, migration);
        await source.runFor(25_000);
        await source.settle();
      });
      checkTopics(model, kafka, { maySplit: false });
    }
});

test('a gap during a retried first copy deletes only the rows that the topic has', async () => {
  for (const [lastStep, expected] of [
    ['emit a watermark', 'rr'],
    ['commit', 'rrrrddrr'],
  ]) {
    const source = new SimulatedSource(ONE_PARTITION);
    const { model, kafka, writers } = source;
    const orders = model.createTable('orders', 'keyed');
    writers.fill(orders, 4);
    let chunks = 0;
    source.onStep = (name) => {
      // The initial snapshot fails, so the next session copies the table while it streams.
      if (name === 'read a chunk' && chunks++ === 0) return 'error';
      if (name !== lastStep || (name === 'commit' && readEvents(kafka, orders).length === 0))
        return undefined;
      source.onStep = () => undefined;
      model.transact((writer) => {
        for (const id of ['0', '1'])
          model.write(writer, orders, model.lock(writer, orders, id)!.row, undefined);
      });
      model.slot!.isInvalidated = true;
      return 'crash';
    };
    await source.run(() => copy(source));
    checkTopics(model, kafka, { maySplit: false });
    assert.equal(
      readEvents(kafka, orders)
        .map(({ op }) => op)
        .join(''),
      expected,
    );
  }
});

test('the first snapshot of an outbox has small transactions while its events are sent singly', async () => {
  const routedTopic = 'shop.public.outbox';
  for (const isResumed of [false, true]) {
    const source = new SimulatedSource({ seed: 1, config, partitions: 1, routedTopic, maxLatencyMs: 0 });
    source.writers.fill(source.model.createTable('outbox', 'outbox'), 100);
    source.kafka.sendsSingly = !isResumed;
    source.onStep = (name) => {
      if (name !== 'send' || source.kafka.sendsSingly) return undefined;
      source.kafka.sendsSingly = true;
      return 'error';
    };
    await source.run(() => copy(source));
    const transactions = Map.groupBy(source.kafka.read(routedTopic), ({ transaction }) => transaction);
    assert.deepEqual(
      Array.from(transactions.values(), ({ length }) => length),
      [16, 20, 20, 20, 20, 4],
    );
  }
});

test('the slot follows the committed position, but only as far as the backup has it', async () => {
  for (const point of [undefined, { timeMs: undefined }]) {
    const source = new SimulatedSource(ONE_PARTITION);
    const { model, kafka, writers } = source;
    const orders = model.createTable('orders', 'keyed');
    const connect = kafka.connect.bind(kafka);
    kafka.connect = (process) => ({ ...connect(process), findRecoveryPoint: async () => point });
    await source.run(async () => {
      await copy(source);
      writers.fill(orders, 2);
      await source.settle();
      // This WAL has no event, as that of another database.
      model.transact(() => {});
      await source.runFor(15_000);
    });
    assert.equal(model.slot!.confirmedLsn, point === undefined ? model.endLsn : model.slot!.createdLsn);
  }
});

test('a source skips nothing if its slot is replaced between its check and the start of the stream', async () => {
  const source = new SimulatedSource(ONE_PARTITION);
  const { model, kafka, writers } = source;
  const orders = model.createTable('orders', 'keyed');
  await source.run(async () => {
    await copy(source);
    source.onStep = (name) => {
      if (name !== 'commit') return undefined;
      source.onStep = () => undefined;
      writers.fill(orders, 2);
      model.slot = { createdLsn: model.endLsn, confirmedLsn: model.endLsn, isInvalidated: false };
      return undefined;
    };
    source.start();
    await source.runFor(15_000);
  });
  assert.match((await source.findProblem())!, /is ahead of the stored offset/);
  assert(Number(kafka.get({ server: 'shop' })!['lsn_commit']) < model.slot!.confirmedLsn);
});

test('a source fails if its slot has outlived its publication, and creates no other', async () => {
  const source = new SimulatedSource(ONE_PARTITION);
  source.model.createTable('orders', 'keyed');
  const restart = async (): Promise<void> => {
    await copy(source);
    source.model.hasPublication = false;
    await copy(source);
  };
  await assert.rejects(source.run(restart), /because the publication moldau_shop does not exist/);
  assert.equal(source.model.hasPublication, false);
});

/** Returns the names of the steps. */
async function run(
  { prepare = copy, act, interfere, splits = false, routedTopic }: Scenario,
  crashIndex?: number,
): Promise<string[]> {
  const source = new SimulatedSource({ seed: 1, config, partitions: 3, routedTopic, maxLatencyMs: 0 });
  const orders = source.model.createTable('orders', 'keyed');
  source.writers.fill(orders, 4);
  const steps: string[] = [];
  await source.run(async () => {
    await prepare(source, orders);
    source.onStep = (name) => {
      interfere?.(source, name);
      return steps.push(name) - 1 === crashIndex ? 'crash' : undefined;
    };
    act(source, orders);
    await source.settle();
  });
  checkTopics(source.model, source.kafka, { maySplit: splits });
  if (splits && crashIndex === undefined)
    assert.throws(() => checkTopics(source.model, source.kafka, { maySplit: false }), /is split/);
  assert.equal(await source.findProblem(), undefined);
  return steps;
}

function copy(source: SimulatedSource): Promise<void> {
  source.start();
  return source.settle();
}
