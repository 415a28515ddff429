// Tier: slow, because each test starts two simulated nodes.
// Tests connectors on a full copy, and after its failover.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planDrill } from '@moldau/broker/metadata';
import {
  defineSink,
  defineSource,
  releaseSources,
  type SourceContext,
  startConnectors,
} from '@moldau/connect';
import { send, simulatePair } from '../mirror/pair.ts';
import type { Side } from '../mirror/side.ts';
import { SECOND } from '../world.ts';

const logger = { info() {}, warn() {}, error() {} };

test('a sink follows the rewind of a full copy only after its failover and its takeover', () =>
  simulatePair({}, async ({ source, target, world }) => {
    let history: string | undefined;
    const undoneOffsets = new Set<number>();
    const sink = defineSink({
      name: 'own',
      doc: '',
      configDef: {},
      open: () => ({
        write: async () => {},
        histories: {
          read: async () => history,
          update: async (_, change) => void (history = change(history) ?? history),
        },
        trackInserts: () => ({
          add: async () => {},
          async undo({ offset }) {
            undoneOffsets.add(offset);
            return { deletedRows: 1, keepsRows: false, hasEverDeleted: true };
          },
        }),
      }),
    });
    const connectors = { shop: { 'connector.class': 'own', topics: 'orders' } };
    const run = async ({ kafka }: Side): Promise<string | undefined> => {
      await using running = await startConnectors({ kafka, plugins: [sink], connectors, logger });
      await world.sleep(20 * SECOND);
      return running.status.connectors[0]!.reason;
    };
    await send(source, ['1']);
    // Becoming a full copy ends an earlier drill.
    await contextOf(target).metadata.propose((image) => ({
      changes: planDrill(image, 'restored'),
      response: 0,
    }));
    await target.follow(source, { full: true });
    await world.sleep(5 * SECOND);
    await target.brokers.stop(0);
    await send(source, ['2']);
    await run(source);
    await source.brokers.stop(0);
    await target.brokers.start(0);
    assert.match((await run(target))!, /orders is a mirror's copy/);
    assert.deepEqual([...undoneOffsets], []);
    await target.alter('failover');
    assert.match((await run(target))!, /is a drill/);
    assert.deepEqual([...undoneOffsets], []);
    await contextOf(target).owner.takeOver(false);
    assert.equal(await run(target), undefined);
    assert.deepEqual([...undoneOffsets], [1]);
  }));

test('a source neither writes nor releases its slot after a failover, until the node takes over', () =>
  simulatePair({}, async ({ source, target, world }) => {
    await target.follow(source, { full: true });
    await world.sleep(5 * SECOND);
    await target.alter('failover');
    await using opened = await openSource(target);
    const { context, release } = opened;
    const calls = [() => context.transactions(), () => context.send({ value: 1 }), release];
    for (const call of calls) await assert.rejects(call, /is a drill/);
    await contextOf(target).owner.takeOver(false);
    for (const call of calls) await call();
  }));

test('a full copy runs no connector until its takeover, whatever happens to its mirror and its topics', () =>
  simulatePair({}, async ({ source, target, world }) => {
    const remedy = /"moldau move switch".*"moldau mirror failover copy"/;
    const expectSuspended = async (reason: RegExp): Promise<void> => {
      await using opened = await openSource(target);
      await assert.rejects(opened.context.send({ value: 1 }), reason);
      await assert.rejects(opened.release, reason);
    };
    await target.follow(source, { full: true });
    await world.sleep(5 * SECOND);
    const definition = { ...(await target.status()).definition, full: false };
    await assert.rejects(target.alter('update', { definition }), remedy);
    await target.alter('failover', { selectedTopics: ['.*'] });
    await assert.rejects(target.alter('delete'), remedy);
    await expectSuspended(/is a full copy/);
    await target.alter('failover');
    await target.alter('delete');
    await expectSuspended(/is a drill/);
  }));

test('a source sees a failover that returns to its range of producer ids after a promotion', () =>
  simulatePair({}, async ({ source, target, world }) => {
    const startSession = async () => {
      await using opened = await openSource(target);
      const { producerId, lastFailoverMs } = await opened.context.transactions();
      return { range: Math.floor(producerId / 2 ** 32), hasFailedOver: lastFailoverMs !== undefined };
    };
    const moveTo = async (to: Side, from: Side): Promise<void> => {
      await to.follow(from);
      await world.sleep(15 * SECOND);
      assert.equal((await to.alter('promote')).isApplied, true);
    };
    await moveTo(target, source);
    const { range, hasFailedOver } = await startSession();
    assert.equal(hasFailedOver, false);
    await moveTo(source, target);
    assert.equal((await target.follow(source)).isApplied, true);
    await world.sleep(15 * SECOND);
    await source.brokers.stop(0);
    await target.alter('failover');
    await target.alter('delete');
    await target.brokers.stop(0);
    await target.brokers.start(0);
    assert.deepEqual(await startSession(), { range, hasFailedOver: true });
  }));

function contextOf({ brokers: { cluster } }: Side) {
  assert('powerCut' in cluster);
  return cluster.running.brokers[0]!.context;
}

/** Starts a source that leaves its context to the test. */
async function openSource({ kafka }: Side) {
  const { promise, resolve } = Promise.withResolvers<Pick<SourceContext<never>, 'send' | 'transactions'>>();
  const plugin = defineSource({
    name: 'own',
    doc: '',
    configDef: {},
    async open(context) {
      resolve(context);
      return { close: async () => {} };
    },
  });
  const connectors = { shop: { 'connector.class': 'own', topic: 'orders' } };
  const options = { kafka, plugins: [plugin], connectors, logger };
  const running = await startConnectors(options);
  return {
    context: await promise,
    release: () => releaseSources(options),
    [Symbol.asyncDispose]: () => running.close(),
  };
}
