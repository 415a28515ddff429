// Tier: slow, because it simulates workers through many faults.
// Runs an exactly-once source on simulated workers. It reads a log as PostgreSQL's source does: a restart
// resends a whole transaction, and several changes share an LSN.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseOffset, StreamPosition } from '@moldau/cdc/test-support/internals';
import type { Kafka } from '@moldau/client';
import { sleep } from '@moldau/primitives';
import { SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import type { ConfigDef } from '../config/config-def.ts';
import { defineSource, type SourceContext } from '../api/connector.ts';
import { ConnectorOffsets } from '../rest/connector-offsets.ts';
import { ConnectorViews } from '../rest/connector-views.ts';
import { startConnectors } from '../process/start-connectors.ts';
import { configRecord, targetRecord, tasksRecord } from '../worker/config-store.ts';
import { SourceSessions } from '../toolkit/source-sessions.ts';

const FETCH = 1;
const CHANGES = 600;
const PER_TRANSACTION = 10;
const HISTORY = { system: '1', timeline: 1 };

/** Sends the numbers below CHANGES. Its Kafka transactions end within and between those of the log. */
const numbers = defineSource({
  name: 'numbers',
  doc: 'sends numbers',
  configDef: {},
  open(context) {
    const { clock, random, signal } = context;
    const { ended } = new SourceSessions(context, async (onProgress) => {
      const transactions = await context.transactions();
      const offset = transactions.get({});
      const stored = offset && parseOffset(offset);
      const position = new StreamPosition(stored?.lsn ?? 0, stored?.partial, HISTORY);
      for (let n = position.lsn; !signal.aborted; onProgress())
        await transactions.run(async (tx) => {
          for (const end = Math.min(CHANGES, n + 1 + (random.bytes(1)[0]! % 7)); n < end; n++) {
            if (n % PER_TRANSACTION === 0) position.begin(n);
            const lsn = n - (n % PER_TRANSACTION) + 1 + Math.floor((n % PER_TRANSACTION) / 4);
            if (position.admit(lsn)) await tx.send([{ value: n }]);
            if ((n + 1) % PER_TRANSACTION === 0) position.commit(n + 1);
          }
          await sleep(clock, 1500, signal);
          tx.setOffset({}, position.toOffset());
        });
    });
    return Promise.resolve({ ended, close: () => ended });
  },
});

test('a rejected trySend() aborts only if another send is pending, or if nothing is stored', async () => {
  await SimulatedConnect.run(async ({ kafka }) => {
    await kafka.admin.topics.create({ topic: 't', partitions: 1, configs: { 'cleanup.policy': 'compact' } });
    await using producer = kafka.producer({ transactionalId: 'x' });
    const valid = { key: 'a', value: 'a' };
    const invalid = { value: 'no key' };
    const rejection = { code: 'INVALID_RECORD' };
    await assert.rejects(
      producer.transaction((tx) => tx.trySend('t', invalid)),
      rejection,
    );
    await assert.rejects(
      producer.transaction(async (tx) => {
        await tx.send('t', valid);
        await Promise.allSettled([tx.trySend('t', invalid), tx.trySend('t', valid)]);
      }),
      rejection,
    );
    await producer.transaction(async (tx) => {
      for (const record of [invalid, valid, invalid, invalid, valid])
        assert.equal((await tx.trySend('t', record)).ok, record === valid);
    });
  });
});

test('each record appears once despite power cuts, lost responses and a worker that is cut off', async () => {
  await SimulatedConnect.run(async (simulation) => {
    const { cluster } = simulation;
    const broker = cluster.address().host;
    const hosts = ['a', 'b'];
    await simulation.createTopic('numbers');
    const leader = await simulation.startWorker([numbers], { worker: 'a' });
    await simulation.startWorker([numbers], { worker: 'b' });
    await leader.writeConfigs(configRecord('count', { 'connector.class': 'numbers', topic: 'numbers' }));
    for (let round = 0; round < 12; round++) {
      await simulation.sleep(7 * SECOND + round * 137);
      const host = hosts[round % 2]!;
      if (round % 3 === 0) {
        cluster.network.partition(host, broker);
        await simulation.sleep(45 * SECOND);
        cluster.network.heal(host, broker);
      } else if (round % 3 === 1) {
        cluster.powerCut();
        await simulation.sleep(35 * SECOND);
        await cluster.start();
      } else cluster.network.resetConnections(host, broker);
    }
    await assertEachOnce(simulation);
  });
});

test('two processes that run the same source fence each other, and repeat no record', async (t) => {
  await SimulatedConnect.run(async (simulation) => {
    await simulation.createTopic('numbers');
    const start = (kafka: Kafka) =>
      startConnectors({
        kafka,
        connectors: { count: { 'connector.class': 'numbers', topic: 'numbers' } },
        plugins: [numbers],
        logger: simulation.logger,
      });
    const slow = simulation.connect('a');
    const request = slow.cluster.request.bind(slow.cluster);
    // Its view of the offsets topic lags behind its own commits.
    t.mock.method(slow.cluster, 'request', async (...args: Parameters<typeof request>) => {
      const response = await request(...args);
      if (args[1].request.apiKey === FETCH) await simulation.sleep(3 * SECOND);
      return response;
    });
    await start(slow);
    for (let round = 0; round < 5; round++) {
      await simulation.sleep(20 * SECOND);
      await using _second = await start(simulation.connect('b'));
      await simulation.sleep(5 * SECOND);
    }
    await assertEachOnce(simulation);
    assert.ok(simulation.logged.some(({ fields }) => /only one process/.test(String(fields.reason))));
  });
});

test('a transaction that is open when its source is stopped does not undo a reset', async () => {
  await SimulatedConnect.run(async (simulation) => {
    const slow = defineSource({
      name: 'slow',
      doc: 'commits one offset after it has been asked to stop',
      configDef: {},
      open(context) {
        const { ended } = new SourceSessions(context, async () => {
          await (
            await context.transactions()
          ).run(async (tx) => {
            await sleep(context.clock, 15 * SECOND);
            tx.setOffset({}, { n: 1 });
          });
        });
        return Promise.resolve({ ended, close: () => ended });
      },
    });
    const worker = await simulation.startWorker([slow]);
    await worker.writeConfigs(configRecord('slow', { 'connector.class': 'slow' }));
    await simulation.sleep(10 * SECOND);
    await worker.writeConfigs(targetRecord('slow', 'STOPPED'), tasksRecord('slow', []));
    await new ConnectorOffsets(worker, new ConnectorViews(worker)).reset('slow');
    await simulation.sleep(30 * SECOND);
    assert.deepEqual(worker.offsets.all('slow'), []);
  });
});

test('a running worker continues from the offsets and the configs of a restored broker', async () => {
  await SimulatedConnect.run(async (simulation) => {
    await simulation.createTopic('numbers');
    const worker = await simulation.startWorker([numbers]);
    await worker.writeConfigs(configRecord('count', { 'connector.class': 'numbers', topic: 'numbers' }));
    await simulation.sleep(20 * SECOND);
    const restore = await simulation.backUp();
    await worker.writeConfigs(configRecord('lost', { 'connector.class': 'numbers', topic: 'other' }));
    await simulation.sleep(20 * SECOND);
    await restore();
    await assertEachOnce(simulation);
    assert.deepEqual(worker.connectors.names, ['count']);
  });
});

test('a source asks for a restart after a restore to before its offsets topic existed', async () => {
  await SimulatedConnect.run(async (simulation) => {
    await simulation.createTopic('numbers');
    const restore = await simulation.backUp();
    const connectors = { count: { 'connector.class': 'numbers', topic: 'numbers' } };
    const start = () => startConnectors({ kafka: simulation.connect('a'), connectors, plugins: [numbers] });
    const running = await start();
    running.stopped.catch(() => {});
    await simulation.sleep(10 * SECOND);
    await restore();
    await simulation.sleep(90 * SECOND);
    assert.match(running.status.reason!, /connect-offsets .* restored .* Restart the worker process/);
    await start();
    await assertEachOnce(simulation);
  });
});

test('no transaction commits after one whose commit a restore has lost', async () => {
  await SimulatedConnect.run(async (simulation) => {
    await simulation.createTopic('numbers');
    const context = await startManualSource(simulation);
    const transactions = await context.transactions();
    const restore = await transactions.run(async (tx) => {
      await tx.send([{ value: 1 }]);
      tx.setOffset({}, { n: 1 });
      await simulation.sleep(SECOND);
      return await simulation.backUp();
    });
    await restore();
    await simulation.sleep(90 * SECOND);
    await assert.rejects(
      transactions.run((tx) => tx.setOffset({}, { n: 2 })),
      { name: 'RetriableError' },
    );
    assert.equal((await context.transactions()).get({}), undefined);
  });
});

for (const end of ['commit', 'abort'])
  test(`a source stops waiting for the ${end} of a transaction if the cluster is unreachable`, async () => {
    await SimulatedConnect.run(async (simulation) => {
      await simulation.createTopic('numbers');
      const context = await startManualSource(simulation);
      const transactions = await context.transactions();
      let reconnect!: () => void;
      await transactions.run((tx) => tx.setOffset({}, { n: 1 }));
      const running = transactions.run(async (tx) => {
        await tx.send([{ value: 1 }]);
        await tx.flush();
        reconnect = simulation.isolate('a');
        if (end === 'abort') await tx.send([{ value: 2 }]).then(() => tx.flush());
      });
      await assert.rejects(Promise.race([running, simulation.sleep(90 * SECOND)]), {
        name: 'RetriableError',
        message: /has not ended within 30000 ms/,
      });
      reconnect();
      assert.deepEqual((await context.transactions()).get({}), { n: 1 });
    });
  });

test('an aborted transaction changes no offset, and a new session ends the previous one', async () => {
  await SimulatedConnect.run(async (simulation) => {
    const context = await startManualSource(simulation);
    const first = await context.transactions();
    await first.run((tx) => tx.setOffset({}, { n: 1 }));
    const aborted = first.run(async (tx) => {
      tx.setOffset({}, { n: 2 });
      await tx.send([{ value: 'from the future', timestamp: 1e13 }]);
    });
    await assert.rejects(aborted, { code: 'INVALID_TIMESTAMP' });
    assert.deepEqual(first.get({}), { n: 1 });
    assert.deepEqual((await context.transactions()).get({}), { n: 1 });
    await assert.rejects(
      first.run((tx) => tx.setOffset({}, { n: 3 })),
      /Call transactions\(\) again/,
    );
  });
});

/** Starts a source on the host `a`, and leaves its transactions to the caller. */
async function startManualSource(simulation: SimulatedConnect): Promise<SourceContext<ConfigDef>> {
  let context!: SourceContext<ConfigDef>;
  const manual = defineSource({
    ...numbers,
    open(given) {
      context = given;
      return Promise.resolve({ close: async () => {} });
    },
  });
  const connectors = { count: { 'connector.class': 'numbers', topic: 'numbers' } };
  await startConnectors({ kafka: simulation.connect('a'), connectors, plugins: [manual] });
  return context;
}

async function assertEachOnce({ kafka, logged }: SimulatedConnect): Promise<void> {
  let next = 0;
  for await (const { value } of kafka.consumer({
    assign: [{ topic: 'numbers', partition: 0 }],
    from: 'earliest',
  })) {
    assert.equal(Number(Buffer.from(value!).toString()), next);
    if (++next === CHANGES) break;
  }
  assert.deepEqual(
    logged.filter(({ level }) => level === 'error'),
    [],
  );
}
