// Tier: slow, because it starts many simulated brokers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type BackupFixture,
  findPartition,
  HOUR_MS,
  POINT_MS,
  put,
  simulateBackup,
} from '../../test-support/backup/backup-fixture.ts';
import { createTopic } from '../../test-support/requests/topics.ts';
import type { SimulatedClient } from '../../test-support/simulation/simulated-client.ts';
import type { SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';
import { manifestKey } from './manifest.ts';

/** Much larger than the metadata and the other records. */
const LARGE = 'x'.repeat(200_000);

const newestPointMs = ({ manifests }: BackupFixture): number => manifests.at(-1)!.point!.timeMs;
const countCopiedBytes = ({ manifests }: BackupFixture): number =>
  Map.groupBy(manifests, ({ cycle }) => cycle)
    .values()
    .reduce((sum, cycle) => sum + cycle.at(-1)!.totalBytes, 0);

async function store(node: SimulatedCluster, value: string): Promise<void> {
  await put(node, 't', value, 'key');
  await node.sleep(POINT_MS);
}

async function storeLarge({ primary }: BackupFixture, client: SimulatedClient): Promise<void> {
  await createTopic(client, 't');
  await store(primary, LARGE);
}

async function takeOver(node: SimulatedCluster): Promise<void> {
  await node.running.brokers[0]!.context.owner.takeOver(false);
}

async function startRestored(fixture: BackupFixture, atMs?: number): Promise<SimulatedCluster> {
  const node = fixture.createNode(true);
  await fixture.restoreInto(node, { atMs });
  await node.start();
  return node;
}

/** Takes over, and checks that the next point comes soon, and without the large record. */
async function continueBackup(fixture: BackupFixture, node: SimulatedCluster): Promise<void> {
  const bytesBefore = countCopiedBytes(fixture);
  await takeOver(node);
  await store(node, 'new');
  assert.deepEqual(await fixture.restoreValues('t'), [LARGE, 'new']);
  assert(countCopiedBytes(fixture) - bytesBefore < LARGE.length / 10);
}

test('uploads only what is new after a restore of the newest point', () =>
  simulateBackup({}, async (fixture, client) => {
    await storeLarge(fixture, client);
    fixture.crash('powerCut');
    await continueBackup(fixture, await startRestored(fixture));
  }));

test('uploads only what is new if the original has stored later points, and keeps those', () =>
  simulateBackup({ limits: { mergeFactor: 2 } }, async (fixture, client) => {
    await storeLarge(fixture, client);
    const node = await startRestored(fixture);
    for (const value of ['a', 'b', 'c']) await store(fixture.primary, value);
    // The backup no longer needs the record, but the restored node has it.
    await findPartition(fixture.primary, 't').log.deleteBefore(1);
    await fixture.primary.sleep(POINT_MS);
    const formerMs = newestPointMs(fixture);
    await node.stop();
    await node.start();
    await continueBackup(fixture, node);
    assert.deepEqual(await fixture.restoreValues('t', { atMs: formerMs }), ['a', 'b', 'c']);
    assert.deepEqual((await fixture.inspect('content')).cycles[0]!.problems, []);
  }));

test('uploads only what is new after the rollback to a snapshot', () =>
  simulateBackup({}, async (fixture, client) => {
    await storeLarge(fixture, client);
    await fixture.primary.stop();
    const node = fixture.createNode(true);
    await fixture.snapshotInto(node);
    await fixture.primary.start();
    await store(fixture.primary, 'discarded');
    await fixture.primary.stop();
    await node.start();
    await continueBackup(fixture, node);
  }));

test('uploads only what is new if the owner takes over from itself', () =>
  simulateBackup({}, async (fixture, client) => {
    await storeLarge(fixture, client);
    await continueBackup(fixture, fixture.primary);
  }));

test('copies a partition again if the restored point is older than the cycle', () =>
  simulateBackup({ retentionMs: HOUR_MS }, async (fixture, client) => {
    await storeLarge(fixture, client);
    const restoredMs = newestPointMs(fixture);
    await store(fixture.primary, 'discarded');
    await fixture.primary.sleep(HOUR_MS + POINT_MS);
    assert.equal(fixture.manifests.at(-1)!.cycle, 2);
    const node = await startRestored(fixture, restoredMs);
    // The log is then as long as the backup's copy.
    await put(node, 't', 'new', 'key');
    await takeOver(node);
    await node.sleep(POINT_MS);
    assert.deepEqual(await fixture.restoreValues('t'), [LARGE, 'new']);
  }));

for (const stored of [0, 1])
  test(`is not hidden by a late manifest of the former owner's next cycle, which has ${stored}`, () => {
    const limits = { objectBytes: 1000, roundBytes: stored === 0 ? 1e9 : 1000 };
    return simulateBackup({ retentionMs: HOUR_MS, limits }, async (fixture, client) => {
      const { primary, store: objects } = fixture;
      await storeLarge(fixture, client);
      await store(primary, 'a');
      const delayed = Promise.withResolvers<Parameters<typeof objects.put>>();
      fixture.interceptPuts(primary, (...request) => {
        if (request[0] !== manifestKey(2, stored)) return undefined;
        delayed.resolve(request);
        return new Promise(() => {});
      });
      const [key, body] = await delayed.promise;
      fixture.crash('powerCut');
      const node = await startRestored(fixture);
      await takeOver(node);
      await store(node, 'new');
      await node.sleep(POINT_MS);
      await objects.put(key, body, { ifAbsent: true }).catch(() => {});
      assert.deepEqual(await fixture.restoreValues('t'), [LARGE, 'a', 'new']);
    });
  });

test('reports the discarded records of another history, although the own log is longer', () =>
  simulateBackup({}, async (fixture, client) => {
    await storeLarge(fixture, client);
    const other = await startRestored(fixture);
    for (const value of ['a', 'b', 'c']) await store(fixture.primary, value);
    const atMs = newestPointMs(fixture);
    await takeOver(other);
    for (const value of ['x', 'y']) await store(other, value);
    for (const node of [fixture.primary, await startRestored(fixture, atMs)]) {
      const { discarded } = await node.running.brokers[0]!.context.owner.takeOver(true);
      const { startOffset, endOffset } = discarded.find(({ topic }) => topic === 't')!;
      assert.deepEqual([startOffset, endOffset], [1, 3]);
    }
  }));

test('does not reuse the logs of an interrupted restore for a point after a takeover', () =>
  simulateBackup({ limits: { smallRoundBytes: 0 } }, async (fixture, client) => {
    await storeLarge(fixture, client);
    const owner = await startRestored(fixture);
    for (const value of ['discarded', 'unreadable']) await store(fixture.primary, value);
    await fixture.primary.stop();
    const { name } = fixture.manifests.flatMap(({ objects }) => objects).at(-1)!;
    fixture.store.faults.fail({ operation: 'get', path: name, code: 'FAILED', times: 1e9 });
    const node = fixture.createNode(false);
    await assert.rejects(fixture.restoreInto(node), /failed for 10 minutes/);
    await takeOver(owner);
    await store(owner, 'new');
    assert.equal((await fixture.restoreInto(node)).isResumed, false);
  }));
