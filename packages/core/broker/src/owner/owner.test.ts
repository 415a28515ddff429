// Tier: slow, because each test starts several simulated nodes.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { SimulatedObjectStore } from '@moldau/runtime/simulated';
import {
  BackupFixture,
  HOUR_MS,
  POINT_MS,
  put,
  simulateBackup,
} from '../../test-support/backup/backup-fixture.ts';
import { createTopic } from '../../test-support/requests/topics.ts';
import type { SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';
import { BackupCipher } from '../backup/backup-cipher.ts';
import { encodeManifest, manifestKey } from '../backup/manifest.ts';
import { POLL_MS, RESPONSE_MS } from './decide.ts';

const secret = 'k'.repeat(32);
/** Longer than a question, the backoff of the backup, and a round. */
const SETTLE_MS = 150_000;
const OTHER_FILES = { inode: '2', birthTime: '2' };

/** Runs `body` once the backup has the record `a` of the topic `t`. */
const simulate = (body: (fixture: BackupFixture, primary: SimulatedCluster) => Promise<void>, seed = 1) =>
  simulateBackup({ secret, seed }, async (fixture, client) => {
    await createTopic(client, 't');
    await put(fixture.primary, 't', 'a');
    await fixture.primary.sleep(2 * POINT_MS);
    await body(fixture, fixture.primary);
  });

const contextOf = (node: SimulatedCluster) => node.running.brokers[0]!.context;
const takeOver = (node: SimulatedCluster) => contextOf(node).owner.takeOver(false);
const backedUp = (fixture: BackupFixture, atMs?: number) => fixture.restoreValues('t', { secret, atMs });
const listRecords = ({ store }: BackupFixture) =>
  [...store.objects.keys()].filter((key) => key.startsWith('owner/'));

function stateOf(node: SimulatedCluster): string {
  const { owner, metadata } = contextOf(node);
  if (owner.drill !== undefined) return metadata.image.drill!;
  if (owner.suspension !== undefined) return 'checking';
  return owner.isConfirmed ? 'confirmed' : 'presumed';
}

async function problemsOf(node: SimulatedCluster): Promise<string> {
  const { problems } = await node.running.health.report();
  return problems.map(({ severity, id, message }) => `${severity} ${id}: ${message}`).join('\n');
}

async function startRestored(fixture: BackupFixture): Promise<SimulatedCluster> {
  const node = fixture.createNode(true);
  await fixture.restoreInto(node, { secret });
  await node.start();
  return node;
}

async function createSnapshot(fixture: BackupFixture, hasBackup = true): Promise<SimulatedCluster> {
  const node = fixture.createNode(hasBackup);
  await fixture.snapshotInto(node);
  return node;
}

/** Returns a node on a copy of the files, as `cp -a` makes it. */
async function copyFiles(fixture: BackupFixture, hasBackup = true): Promise<SimulatedCluster> {
  const node = await createSnapshot(fixture, hasBackup);
  fixture.identities.set(node, { ...OTHER_FILES, mount: '0' });
  return node;
}

test('a start without the former backup is a problem, until the backup is back or a takeover gives it up', () =>
  simulate(async (fixture, primary) => {
    const restart = async (hasBackup: boolean): Promise<string> => {
      await primary.stop();
      fixture.setBackup(primary, hasBackup);
      await primary.start();
      await primary.sleep(SETTLE_MS);
      return await problemsOf(primary);
    };
    const dropped = /^warning backup: This data has had a backup/;
    assert.match(await restart(false), dropped);
    assert.equal(await restart(true), '');
    assert.match(await restart(false), dropped);
    await contextOf(primary).owner.takeOver(true);
    assert.match(await restart(false), dropped);
    await takeOver(primary);
    assert.deepEqual([await problemsOf(primary), await restart(false)], ['', '']);
    await put(primary, 't', 'b');
    assert.equal(await restart(true), '');
    assert.deepEqual(await backedUp(fixture), ['a', 'b']);
  }));

describe('a takeover', () => {
  test('reports the records that only the backup has, also those of an unknown topic', () =>
    simulate(async (fixture, primary) => {
      const restored = await startRestored(fixture);
      await createTopic(await primary.connect(), 'new');
      for (const topic of ['t', 't', 'new']) await put(primary, topic, 'newer');
      for (let count = 0; count < 3; count++) await put(restored, 't', 'test');
      await primary.sleep(POINT_MS);
      const { discarded, pointTimeMs, backupLocation } = await contextOf(restored).owner.takeOver(true);
      const ranges = discarded.map((each) => `${each.topic} ${each.startOffset}-${each.endOffset}`);
      assert.deepEqual(ranges.toSorted(), ['new 0-1', 't 1-3']);
      assert.equal(backupLocation, fixture.store.name);
      await takeOver(restored);
      await restored.sleep(SETTLE_MS);
      assert.deepEqual(await backedUp(fixture, pointTimeMs), ['a', 'newer', 'newer']);
      assert.deepEqual((await contextOf(restored).owner.takeOver(true)).discarded, []);
    }));

  test('is needed before a restored node changes the store, and keeps the older points', () =>
    simulate(async (fixture, primary) => {
      const restored = await startRestored(fixture);
      await put(primary, 't', 'abandoned');
      await primary.stop();
      const stoppedMs = primary.now();
      const before = { ...fixture.store.requests };
      await put(restored, 't', 'b');
      assert.match((await contextOf(restored).owner.takeOver(true)).formerOwner!, /^n0-/);
      await restored.sleep(SETTLE_MS);
      assert.deepEqual(
        [fixture.store.requests.put, fixture.store.requests.remove],
        [before.put, before.remove],
      );
      assert.match(await problemsOf(restored), /^warning drill: .*restored.*$/);
      await takeOver(restored);
      await restored.sleep(POINT_MS);
      assert.equal(await problemsOf(restored), '');
      assert.deepEqual(await backedUp(fixture), ['a', 'b']);
      assert.deepEqual(await backedUp(fixture, stoppedMs), ['a', 'abandoned']);
    }));

  test('deletes the move tokens of a restored node, which can have been used since', () =>
    simulate(async (fixture, primary) => {
      const times = {
        issuedMs: primary.now(),
        expiresMs: primary.now() + HOUR_MS,
        maxMs: primary.now() + HOUR_MS,
      };
      const added = ['ada', 'moldau-move-1'].map((owner) => ({
        id: owner,
        owner,
        requester: 'admin',
        renewers: [],
        ...times,
      }));
      const changes = [{ kind: 'delegation-tokens-changed', added, removed: [] }] as const;
      await contextOf(primary).metadata.propose(() => ({ changes, response: undefined }));
      await primary.sleep(2 * POINT_MS);
      const restored = await startRestored(fixture);
      const listTokens = () => [...contextOf(restored).metadata.image.delegationTokens.keys()];
      assert.equal(listTokens().length, 2);
      await takeOver(restored);
      assert.deepEqual(listTokens(), ['ada']);
    }));

  test('makes a former owner refuse producers from its start, also in a later outage, until it takes over', () =>
    simulate(async (fixture, primary) => {
      fixture.crash('powerCut');
      const restored = await startRestored(fixture);
      await takeOver(restored);
      await primary.start();
      await assert.rejects(put(primary, 't', 'lost'));
      await primary.stop();
      fixture.store.setAvailable(false);
      await primary.start();
      await assert.rejects(put(primary, 't', 'lost'));
      assert.match(await problemsOf(primary), /^critical drill/);
      fixture.store.setAvailable(true);
      await takeOver(primary);
      await put(primary, 't', 'b');
      await primary.sleep(SETTLE_MS);
      assert.deepEqual([primary, restored].map(stateOf), ['confirmed', 'replaced']);
      assert.deepEqual(await backedUp(fixture), ['a', 'b']);
    }));

  test('is noticed by a running owner before its next point', () =>
    simulate(async (fixture, primary) => {
      await takeOver(await startRestored(fixture));
      const countPoints = () => fixture.manifests.filter(({ ownerEpoch }) => ownerEpoch === 0).length;
      const points = countPoints();
      await put(primary, 't', 'lost');
      await primary.sleep(POINT_MS);
      assert.deepEqual([stateOf(primary), countPoints()], ['replaced', points]);
    }));

  test('is noticed by a partitioned owner once it reaches the store', () =>
    simulate(async (fixture, primary) => {
      const reconnect = fixture.cutOffFromStore(primary);
      await takeOver(await startRestored(fixture));
      await primary.sleep(SETTLE_MS);
      assert.match(await problemsOf(primary), /would not notice a takeover.*cut off/);
      reconnect();
      await primary.sleep(POINT_MS);
      assert.equal(stateOf(primary), 'replaced');
    }));

  test('works during an outage, and reaches a former owner that has restarted during it', () =>
    simulate(async (fixture, primary) => {
      const restored = await startRestored(fixture);
      fixture.crash('powerCut');
      fixture.store.setAvailable(false);
      assert.notEqual((await takeOver(restored)).backupError, null);
      await put(restored, 't', 'b');
      await primary.start();
      assert.deepEqual([primary, restored].map(stateOf), ['presumed', 'presumed']);
      fixture.store.setAvailable(true);
      await primary.sleep(SETTLE_MS);
      assert.deepEqual([primary, restored].map(stateOf), ['replaced', 'confirmed']);
      assert.deepEqual(await backedUp(fixture), ['a', 'b']);
    }));

  for (const seed of [1, 2, 3])
    test(`at the same time as another leaves one owner (seed ${seed})`, () =>
      simulate(async (fixture, primary) => {
        const nodes = [await startRestored(fixture), await startRestored(fixture)];
        await Promise.all(nodes.map((node, index) => put(node, 't', `${index}`)));
        await Promise.all(nodes.map(takeOver));
        await primary.sleep(SETTLE_MS);
        const states = [...nodes, primary].map(stateOf);
        assert.deepEqual(states.toSorted(), ['confirmed', 'replaced', 'replaced']);
        assert.deepEqual(await backedUp(fixture), ['a', `${states.indexOf('confirmed')}`]);
      }, seed));
});

describe('a moved directory', () => {
  test('continues at once after a shutdown, and the former one then refuses producers', () =>
    simulate(async (fixture, primary) => {
      await primary.stop();
      const moved = await copyFiles(fixture);
      await moved.start();
      assert.deepEqual([stateOf(moved), await problemsOf(moved)], ['confirmed', '']);
      await put(moved, 't', 'b');
      await moved.sleep(2 * POINT_MS);
      assert.deepEqual(await backedUp(fixture), ['a', 'b']);
      assert.equal(fixture.manifests.at(-1)!.cycle, 1);
      await primary.start();
      assert.deepEqual([moved, primary].map(stateOf), ['confirmed', 'replaced']);
    }));

  test('collects while it waits for a crashed owner, whose later points have nothing new', () =>
    simulate(async (fixture, primary) => {
      const moved = await copyFiles(fixture);
      await primary.sleep(HOUR_MS / 6);
      fixture.crash('powerCut');
      await moved.start();
      await put(moved, 't', 'b');
      await moved.sleep(RESPONSE_MS - 1000);
      assert.deepEqual([stateOf(moved), contextOf(moved).owner.runsCollectors], ['checking', true]);
      await moved.sleep(3 * POINT_MS);
      assert.deepEqual([stateOf(moved), await backedUp(fixture)], ['confirmed', ['a', 'b']]);
    }));

  test('only collects during an outage, and continues by itself after it', () =>
    simulate(async (fixture, primary) => {
      await primary.stop();
      const moved = await copyFiles(fixture);
      fixture.store.setAvailable(false);
      await moved.start();
      await moved.sleep(SETTLE_MS);
      assert.deepEqual([stateOf(moved), contextOf(moved).owner.runsCollectors], ['moved', true]);
      fixture.store.setAvailable(true);
      await moved.sleep(2 * POINT_MS);
      assert.equal(stateOf(moved), 'confirmed');
    }));

  for (const backup of ['no', 'an empty'])
    test(`with ${backup} backup only collects until a takeover, and its problem is critical`, () =>
      simulate(async (fixture, primary) => {
        await primary.stop();
        const empty = new SimulatedObjectStore({ scheduler: fixture.scheduler });
        const moved = fixture.createNode(backup !== 'no', empty);
        await fixture.snapshotInto(moved);
        fixture.identities.set(moved, OTHER_FILES);
        await moved.start();
        await moved.stop();
        await moved.start();
        await moved.sleep(SETTLE_MS);
        assert.deepEqual([stateOf(moved), contextOf(moved).owner.runsCollectors], ['moved', true]);
        assert.match(await problemsOf(moved), /^critical drill.*$/);
        await takeOver(moved);
        await moved.stop();
        await moved.start();
        assert.equal(contextOf(moved).owner.suspension, undefined);
      }));
});

describe('a directory that was rolled back', () => {
  const CHANGES = {
    'a record': (primary: SimulatedCluster) => put(primary, 't', 'b'),
    'only metadata': async (primary: SimulatedCluster) => createTopic(await primary.connect(), 'empty'),
  };
  for (const [name, change] of Object.entries(CHANGES))
    test(`says that a restore has more if it lacks ${name}, even after its own changes`, () =>
      simulate(async (fixture, primary) => {
        const stale = await createSnapshot(fixture);
        await change(primary);
        await primary.stop();
        const { length } = fixture.manifests;
        fixture.store.setAvailable(false);
        await stale.start();
        for (const value of ['x', 'y']) await put(stale, 't', value);
        await stale.stop();
        fixture.store.setAvailable(true);
        await stale.start();
        await stale.sleep(SETTLE_MS);
        assert.deepEqual([stateOf(stale), contextOf(stale).owner.runsCollectors], ['behind', true]);
        const [problem] = (await stale.running.health.report()).problems;
        assert.match(`${problem!.severity} ${problem!.action}`, /^critical A restore has more/);
        assert.equal(fixture.manifests.length, length);
      }));
});

describe('a copy', () => {
  test('of the files of a running owner asks, also after a restart, and yields', () =>
    simulate(async (fixture, primary) => {
      const copy = await copyFiles(fixture);
      await copy.start();
      assert.deepEqual([stateOf(copy), contextOf(copy).owner.isDrill], ['checking', true]);
      await copy.stop();
      await copy.start();
      await copy.sleep(SETTLE_MS);
      assert.deepEqual([primary, copy].map(stateOf), ['confirmed', 'copied']);
      assert.equal(contextOf(copy).owner.runsCollectors, false);
    }));

  test('of the files of a stopped owner serves tests if the owner has started again', () =>
    simulate(async (fixture, primary) => {
      await primary.stop();
      const copy = await copyFiles(fixture);
      await primary.start();
      await primary.sleep(POINT_MS);
      await copy.start();
      await put(copy, 't', 'test');
      assert.deepEqual([primary, copy].map(stateOf), ['confirmed', 'behind']);
    }));

  test('of the volume of an idle owner never runs connectors, even if it restarts while it asks', () =>
    simulate(async (fixture, primary) => {
      const nodes = [
        await createSnapshot(fixture),
        await createSnapshot(fixture),
        await createSnapshot(fixture, false),
      ];
      for (const node of nodes) await node.start();
      await nodes[0]!.stop();
      await nodes[0]!.start();
      for (let ms = 0; ms < SETTLE_MS; ms += 1000) {
        for (const node of nodes) assert.match(stateOf(node), /checking|copied|moved/);
        await primary.sleep(1000);
      }
      assert.deepEqual([primary, ...nodes].map(stateOf), ['confirmed', 'copied', 'copied', 'moved']);
    }));

  test('of the volume yields to an original that could not respond', () =>
    simulate(async (fixture, primary) => {
      const snapshot = await createSnapshot(fixture);
      const reconnect = fixture.cutOffFromStore(primary);
      await snapshot.start();
      await put(snapshot, 't', 'test');
      await primary.sleep(SETTLE_MS);
      reconnect();
      await primary.sleep(SETTLE_MS);
      assert.deepEqual([primary, snapshot].map(stateOf), ['confirmed', 'copied']);
      assert.deepEqual(await backedUp(fixture), ['a']);
    }));

  test('of a stopped volume and its original do not both become the owner', () =>
    simulate(async (fixture, primary) => {
      await primary.stop();
      const nodes = [primary, await createSnapshot(fixture)];
      await Promise.all(nodes.map((node) => node.start()));
      assert.deepEqual(nodes.map(stateOf).toSorted(), ['confirmed', 'replaced']);
    }));
});

describe('the owner', () => {
  test('continues unattended when its volume moves, and waits only after a crash', () =>
    simulate(async (fixture, primary) => {
      await primary.stop();
      fixture.identities.set(primary, { mount: 'second' });
      await primary.start();
      assert.equal(stateOf(primary), 'confirmed');
      fixture.crash('powerCut');
      fixture.identities.set(primary, { mount: 'third' });
      await primary.start();
      await put(primary, 't', 'b');
      assert.equal(stateOf(primary), 'checking');
      await primary.sleep(RESPONSE_MS + 2 * POINT_MS);
      assert.deepEqual(await backedUp(fixture), ['a', 'b']);
    }));

  test('keeps its connectors waiting while it reads a long chain of manifests', (t) =>
    simulate(async (fixture, primary) => {
      const { store } = fixture;
      for (let points = 0; points < 10; points++)
        await put(primary, 't', 'b').then(() => primary.sleep(POINT_MS));
      const snapshot = await createSnapshot(fixture);
      const getObject = store.get.bind(store);
      t.mock.method(store, 'get', (...request: Parameters<typeof getObject>) =>
        primary.sleep(900).then(() => getObject(...request)),
      );
      await snapshot.start();
      while (stateOf(snapshot) === 'checking') await snapshot.sleep(100);
      assert.equal(stateOf(snapshot), 'copied');
    }));

  test('runs its connectors without a pause if its machine restarts during an outage', () =>
    simulate(async (fixture, primary) => {
      fixture.crash('powerCut');
      fixture.identities.set(primary, { mount: 'second' });
      fixture.store.setAvailable(false);
      await primary.start();
      await put(primary, 't', 'b');
      fixture.store.setAvailable(true);
      for (let ms = 0; ms < SETTLE_MS; ms += 1000) {
        assert.match(stateOf(primary), /presumed|confirmed/);
        await primary.sleep(1000);
      }
      assert.deepEqual(await backedUp(fixture), ['a', 'b']);
    }));

  test('ignores a forged record', () =>
    simulate(async (fixture, primary) => {
      const key = 'owner/000000000002';
      const clusterIds = [contextOf(primary).metadata.image.clusterId];
      const { backupId } = fixture.manifests[0]!;
      const forged = {
        backupId,
        sequence: 2,
        kind: 'claim',
        epoch: 9,
        token: '',
        address: '',
        clusterIds,
      };
      const cipher = new BackupCipher(undefined, primary.random);
      await fixture.store.put(key, cipher.seal(key, Buffer.from(JSON.stringify(forged))));
      await primary.stop();
      await primary.start();
      assert.equal(stateOf(primary), 'confirmed');
    }));

  test('keeps serving if the record of a takeover in another location is planted', () =>
    simulate(async (fixture, primary) => {
      const other = new SimulatedObjectStore({ scheduler: fixture.scheduler, timeoutMs: 1000 });
      const fork = fixture.createNode(true, other);
      await fixture.restoreInto(fork);
      await fork.start();
      await takeOver(fork);
      await fork.stop();
      await fork.start();
      const key = 'owner/000000000002';
      await fixture.store.put(key, [other.objects.get(key)!]);
      await primary.sleep(SETTLE_MS);
      await put(primary, 't', 'b');
      assert.equal(stateOf(primary), 'presumed');
      assert.match(await problemsOf(primary), /from another backup of this cluster/);
      await takeOver(primary);
      await primary.sleep(SETTLE_MS);
      assert.deepEqual(await backedUp(fixture), ['a', 'b']);
    }));

  test('ignores a planted manifest of another backup with the same key', () =>
    simulate(async (fixture, primary) => {
      const { link: _, batches, ...own } = fixture.manifests[0]!;
      const foreign = { ...own, backupId: 'other', cycle: 2, ownerEpoch: 9 };
      const key = manifestKey(2, 0);
      await fixture.store.put(key, fixture.cipher.seal(key, encodeManifest(foreign, batches)));
      await primary.stop();
      await primary.start();
      assert.equal(stateOf(primary), 'confirmed');
    }));

  test('reports a planted last cycle, and writes none that a restore would overlook', () =>
    simulate(async (fixture, primary) => {
      await fixture.store.put('cycles/999999/x', [Buffer.from('x')]);
      await takeOver(primary);
      await put(primary, 't', 'b');
      await primary.sleep(SETTLE_MS);
      assert.match(await problemsOf(primary), /cycles\/999999\/ is forged/);
      await fixture.store.remove(['cycles/999999/x']);
      await primary.sleep(SETTLE_MS);
      assert.deepEqual(await backedUp(fixture), ['a', 'b']);
    }));

  test('writes a deleted record again, and a former owner does not', () =>
    simulate(async (fixture, primary) => {
      await primary.stop();
      const restored = await startRestored(fixture);
      await takeOver(restored);
      await primary.sleep(POINT_MS);
      await fixture.store.remove(listRecords(fixture));
      await primary.start();
      assert.equal(stateOf(primary), 'replaced');
      await primary.sleep(POLL_MS);
      assert.deepEqual([stateOf(restored), listRecords(fixture).length], ['confirmed', 1]);
    }));

  test('keeps its backup from an unrelated cluster, even if that takes over', () =>
    simulate(async (fixture, primary) => {
      const other = fixture.createNode(true);
      await other.start();
      await takeOver(other);
      await other.sleep(SETTLE_MS);
      assert.match(await problemsOf(other), /belongs to another cluster/);
      assert.deepEqual([stateOf(primary), await backedUp(fixture)], ['confirmed', ['a']]);
    }));

  test('makes at most 3,000 requests per day for its record while it is idle', (t) =>
    simulate(async ({ store }, primary) => {
      const methods = (['list', 'get', 'put'] as const).map((name) => t.mock.method(store, name));
      await primary.sleep(HOUR_MS);
      const count = methods.flatMap(({ mock }) =>
        mock.calls.filter((call) => call.arguments[0].startsWith('owner/')),
      ).length;
      t.diagnostic(`${24 * count} requests per day`);
      assert(count > 0 && 24 * count <= 3000);
    }));
});

for (const seed of [1, 2, 3])
  test(`only one of two new clusters that race for an empty location writes it (seed ${seed})`, async () => {
    const fixture = new BackupFixture({ secret, seed });
    const nodes = [fixture.primary, fixture.createNode(true)];
    const race = async (): Promise<void> => {
      await Promise.all(nodes.map((node) => node.start()));
      for (const [index, node] of nodes.entries()) {
        await createTopic(await node.connect(), 't');
        await put(node, 't', `${index}`);
      }
      await fixture.primary.sleep(SETTLE_MS);
      const states = nodes.map(stateOf);
      assert.deepEqual(states.toSorted(), ['confirmed', 'presumed']);
      assert.match(await problemsOf(nodes[states.indexOf('presumed')]!), /belongs to another cluster/);
      assert.deepEqual(await backedUp(fixture), [`${states.indexOf('confirmed')}`]);
    };
    await fixture.scheduler.run(race(), { limitMs: HOUR_MS });
  });
