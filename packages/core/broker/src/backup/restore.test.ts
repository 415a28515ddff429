// Tier: slow, because it starts many simulated brokers.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { ErrorCode, SCHEMA_ID_FLOOR_KEY } from '@moldau/protocol';
import { readFileIfExists, replaceFileAtomically } from '@moldau/runtime';
import { SimulatedObjectStore } from '@moldau/runtime/simulated';
import {
  type BackupFixture,
  countRequests,
  findPartition,
  HOUR_MS,
  POINT_MS,
  put,
  readCommitted,
  simulateBackup,
} from '../../test-support/backup/backup-fixture.ts';
import { batchOffsetsIn, testBatch } from '../../test-support/batches.ts';
import {
  createTopic,
  deleteTopic,
  fetch,
  newProducerId,
  produce,
} from '../../test-support/requests/topics.ts';
import {
  addPartitions,
  connectToTxnCoordinator,
  endTransaction,
  initProducerWithRetry,
  transactional,
} from '../../test-support/requests/transactions.ts';
import type { SimulatedClient } from '../../test-support/simulation/simulated-client.ts';
import type { SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { BackupPoint } from './backup-point.ts';
import { BackupStore } from './backup-store.ts';
import { dataKey, encodeManifest, type Manifest, manifestKey, type StoredManifest } from './manifest.ts';

/** Gives every round with records a data object. */
const DATA_OBJECTS = { limits: { smallRoundBytes: 0 } };

const imageOf = (node: SimulatedCluster): MetadataImage => node.running.brokers[0]!.context.metadata.image;

/** Stores one point for each value of the topic `t`, and returns their manifests. */
async function storePoints(fixture: BackupFixture, client: SimulatedClient, values: string[]) {
  const manifests: StoredManifest[] = [];
  await createTopic(client, 't');
  for (const value of values) {
    await put(fixture.primary, 't', value);
    await fixture.primary.sleep(POINT_MS);
    manifests.push(fixture.manifests.at(-1)!);
  }
  return manifests;
}

/** Returns a copy of the backup in which some objects are replaced, or missing if their value is null. */
async function alter(fixture: BackupFixture, changes: Record<string, Uint8Array | null>) {
  const objects = new SimulatedObjectStore();
  for (const [key, bytes] of fixture.store.objects)
    if (changes[key] !== null) await objects.put(key, [changes[key] ?? bytes]);
  return objects;
}

describe('contents', () => {
  test('restores the last point at or before a time, with a topic that was deleted later', () =>
    simulateBackup({}, async (fixture, client) => {
      const [first, second] = await storePoints(fixture, client, ['a', 'b']);
      await createTopic(client, 'other');
      await fixture.primary.sleep(POINT_MS);
      const beforeDeletionMs = fixture.primary.now();
      await deleteTopic(client, 't');
      await fixture.primary.sleep(POINT_MS);
      assert.deepEqual(await fixture.restoreValues('t', { atMs: first!.point!.timeMs }), ['a']);
      assert.deepEqual(await fixture.restoreValues('t', { atMs: second!.point!.timeMs - 1 }), ['a']);
      const { node } = await fixture.restore({ atMs: beforeDeletionMs });
      assert.deepEqual([...imageOf(node).topics.keys()].sort(), ['_schemas', 'other', 't']);
      const store = new BackupStore(fixture.store, fixture.cipher);
      const last = await BackupPoint.findLast(store, first!.backupId, ({ topics }) => topics.has('t'));
      assert.deepEqual([...last!.image.topics.keys()].sort(), ['other', 't']);
      assert.equal((await readCommitted(node, 't', 0)).length, 2);
    }));

  test('does not bring back the records that were deleted from a batch', () =>
    simulateBackup({}, async (fixture, client) => {
      await createTopic(client, 't');
      await produce(client, 't', testBatch(['deleted', 'kept']));
      await findPartition(fixture.primary, 't').log.deleteBefore(1);
      await fixture.primary.sleep(POINT_MS);
      assert.deepEqual(await fixture.restoreValues('t'), ['kept']);
    }));

  test('the result is a drill', () =>
    simulateBackup({}, async (fixture, client) => {
      await storePoints(fixture, client, ['a']);
      const { node } = await fixture.restore();
      assert(node.running.brokers[0]!.context.owner.isPassive);
    }));

  test('a fetch in a compaction gap returns the next record, without which KafkaJS would stall', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary } = fixture;
      await createTopic(client, 't', 1, { 'cleanup.policy': 'compact', 'segment.ms': '1' });
      for (const value of ['replaced', 'kept', 'last']) {
        await put(primary, 't', value, 'key');
        await primary.sleep(5);
      }
      await findPartition(primary, 't').log.compact(primary.now());
      await primary.stop();
      const { node } = await fixture.restore();
      const { records } = await fetch(await node.connect(), 't', 0, { partitionMaxBytes: 1 });
      assert.deepEqual(batchOffsetsIn(records), [0, 1]);
    }));

  for (const secret of ['the key', undefined])
    test(`restores users, ACLs and configs, ${secret ? 'and passwords with' : 'but no passwords without'} a key`, () =>
      simulateBackup({ secret }, async (fixture) => {
        const { metadata } = fixture.primary.running.brokers[0]!.context;
        const acl = { resourceType: 2, resourceName: 't', patternType: 3, principal: 'User:a', host: '*' };
        const user = {
          user: 'a',
          mechanism: 1,
          iterations: 4096,
          salt: 'AA',
          storedKey: 'AA',
          serverKey: 'AA',
        };
        const configs = {
          'log.retention.ms': '5000000',
          'listener.name.x.ssl.keystore.location': '/keys',
          'listener.name.x.ssl.keystore.password': 'hunter2',
        };
        await metadata.propose(() => ({
          changes: [
            { kind: 'acls-changed', added: [{ ...acl, operation: 3, permissionType: 3 }], removed: [] },
            { kind: 'scram-credentials-changed', added: [user], removed: [] },
            { kind: 'configs-changed', resource: 'broker', name: '7', configs },
          ],
          response: undefined,
        }));
        await fixture.primary.sleep(POINT_MS);
        for (const bytes of fixture.store.objects.values()) assert(!Buffer.from(bytes).includes('hunter2'));
        const { node, report } = await fixture.restore();
        const restored = imageOf(node);
        assert.equal(restored.clusterId, metadata.image.clusterId);
        for (const field of ['acls', 'scramCredentials'] as const)
          assert.deepEqual([...restored[field]], [...metadata.image[field]]);
        assert.deepEqual(
          Object.fromEntries(restored.brokerConfigs.get('7')!),
          secret ? configs : { 'log.retention.ms': '5000000' },
        );
        assert.equal(report.omittedConfigs.length, secret ? 0 : 2);
      }));
});

describe('a bad day', () => {
  test('needs few requests for many points, also with a time', () =>
    simulateBackup({ limits: { intervalMs: 100 } }, async (fixture, client) => {
      const values = Array.from({ length: 264 }, (_, index) => `v${index}`);
      await createTopic(client, 't');
      await fixture.primary.sleep(POINT_MS);
      for (const value of values) {
        await put(fixture.primary, 't', value);
        await fixture.primary.sleep(300);
      }
      assert(fixture.manifests.length > values.length);
      for (const back of [0, 130]) {
        const objects = await alter(fixture, {});
        const before = countRequests(objects);
        const atMs = fixture.manifests.at(-1 - back)!.point!.timeMs;
        assert.deepEqual(
          await fixture.restoreValues('t', { objects, atMs }),
          values.slice(0, values.length - back),
        );
        assert(countRequests(objects) - before < 40, `${countRequests(objects) - before} requests`);
      }
    }));

  test('outlasts an outage of nine minutes, and frequent errors', () =>
    simulateBackup(DATA_OBJECTS, async (fixture, client) => {
      await storePoints(fixture, client, ['a', 'b']);
      await fixture.primary.stop();
      fixture.store.setAvailable(false);
      fixture.store.faults.setRates({ get: 0.5, list: 0.5 });
      fixture.scheduler.clock.setTimer(540_000, () => fixture.store.setAvailable(true));
      assert.deepEqual(await fixture.restoreValues('t'), ['a', 'b']);
    }));

  for (const [target, values] of [
    ['the same', 'abc'],
    ['a later', 'abcd'],
    ['an earlier', 'a'],
  ] as const)
    test(`after an interruption, restores ${target} point, and reuses the logs if they fit`, () =>
      simulateBackup(DATA_OBJECTS, async (fixture, client) => {
        await createTopic(client, '_schemas');
        await put(fixture.primary, '_schemas', '{"id":900000000}');
        const manifests = await storePoints(fixture, client, ['a', 'b', 'c', 'd']);
        const keys = manifests.map(({ objects }) => dataKey(1, objects[0]!));
        const node = fixture.createNode(false);
        fixture.store.faults.fail({ operation: 'get', path: keys[2]!, code: 'FAILED', times: 1e9 });
        await assert.rejects(
          fixture.restoreInto(node, { atMs: manifests[2]!.point!.timeMs }),
          /failed for 10 minutes/,
        );
        node.powerCut();
        const fits = target !== 'an earlier';
        const objects = await alter(fixture, fits ? { [keys[0]!]: null, [keys[1]!]: null } : {});
        const atMs = manifests[values.length - 1]!.point!.timeMs;
        assert.equal((await fixture.restoreInto(node, { objects, atMs })).isResumed, fits);
        await node.start();
        assert.equal((await readCommitted(node, 't', 0)).map(({ value }) => value).join(''), values);
        assert.match((await readCommitted(node, '_schemas', 0)).at(-1)!.value, /"maxId":9000/);
      }));

  test('the records of an old point keep the rest of their retention', () =>
    simulateBackup({}, async (fixture, client) => {
      await createTopic(client, 't', 1, { 'retention.ms': String(HOUR_MS / 2) });
      await put(fixture.primary, 't', 'a');
      await fixture.primary.sleep(POINT_MS);
      await fixture.primary.stop();
      await fixture.primary.sleep(10 * HOUR_MS);
      const { node } = await fixture.restore();
      await node.sleep(HOUR_MS / 3);
      assert.equal((await readCommitted(node, 't', 0)).length, 1);
      await node.sleep(HOUR_MS / 3);
      assert.deepEqual(await readCommitted(node, 't', 0), []);
    }));

  test('lists and restores the histories before and after a takeover', () =>
    simulateBackup({}, async (fixture, client) => {
      const [first, second] = await storePoints(fixture, client, ['a', 'mistake']);
      await fixture.primary.stop();
      const node = fixture.createNode(true);
      await fixture.restoreInto(node, { atMs: first!.point!.timeMs });
      await node.start();
      await node.running.brokers[0]!.context.owner.takeOver(false);
      await node.sleep(60_000);
      await put(node, 't', 'b');
      await node.sleep(POINT_MS);
      const [before, after, ...others] = (await fixture.inspect('names')).cycles.flatMap(
        ({ usable }) => usable,
      );
      assert.deepEqual(others, []);
      assert(after!.ownerEpoch > before!.ownerEpoch);
      assert.deepEqual(await fixture.restoreValues('t', { atMs: before!.toMs }), ['a', 'mistake']);
      assert.deepEqual(await fixture.restoreValues('t', { atMs: after!.fromMs }), ['a']);
      assert.deepEqual(await fixture.restoreValues('t'), ['a', 'b']);
      const { report } = await fixture.restore({ atMs: second!.point!.timeMs });
      assert.match(report.warnings.join(), /before a takeover/);
    }));
});

describe('an untrusted store', () => {
  for (const secret of ['key', undefined])
    test(
      secret ? 'hides everything with a key, and has the secret files' : 'has no secret file without a key',
      () =>
        simulateBackup({ secret }, async (fixture, client) => {
          const { primary, store } = fixture;
          await storePoints(fixture, client, ['card number']);
          await primary.disk.makeDirectory('/data/security');
          const paths = ['/data/secrets.key', '/data/security/ca.key'];
          const content = new Uint8Array(32).fill(7);
          for (const path of paths) await replaceFileAtomically(primary.disk, path, content);
          await primary.sleep(60_000);
          const stored = Buffer.concat([...store.objects.values()]);
          for (const text of ['card number', imageOf(primary).clusterId])
            assert.equal(stored.includes(text), !secret);
          assert(!stored.includes('ca.key'));
          const { node } = await fixture.restore();
          for (const path of paths)
            assert.deepEqual(await readFileIfExists(node.disk, path), secret && content);
          await assert.rejects(fixture.restore({ secret: 'another' }), { code: 'WRONG_KEY' });
          if (secret === undefined) return;
          const used = fixture.createNode(false);
          await used.disk.makeDirectory('/data');
          await replaceFileAtomically(used.disk, paths[0]!, new Uint8Array(32));
          await assert.rejects(fixture.restoreInto(used), /secrets.key differs/);
        }),
    );

  test('rejects a manifest or a cycle of another backup with the same key', () =>
    simulateBackup({ secret: 'key' }, async (fixture, client) => {
      const { link: _, batches, ...own } = (await storePoints(fixture, client, ['a', 'b']))[0]!;
      for (const cycle of [1, 2]) {
        const key = manifestKey(cycle, own.sequence);
        const foreign = { ...own, cycle, backupId: 'f'.repeat(own.backupId.length) };
        const objects = await alter(fixture, { [key]: null });
        await objects.put(key, fixture.cipher.seal(key, encodeManifest(foreign, batches)));
        await assert.rejects(fixture.restore({ objects }), /another backup|different backups/);
      }
    }));

  test('warns if the newest points of an idle broker were deleted', () =>
    simulateBackup({ secret: 'key' }, async (fixture, client) => {
      const [kept] = await storePoints(fixture, client, ['a']);
      await fixture.primary.sleep(600_000);
      assert.deepEqual((await fixture.restore()).report.warnings, []);
      const newer = fixture.manifests.slice(kept!.sequence + 1);
      const objects = await alter(
        fixture,
        Object.fromEntries(newer.map(({ sequence }) => [manifestKey(1, sequence), null])),
      );
      for (const { warnings } of [
        (await fixture.restore({ objects })).report,
        await fixture.inspect('names', objects),
      ])
        assert.match(warnings.join(), /newer points were deleted/);
    }));
});

describe('the new history', () => {
  test('never repeats a leader epoch, producer id or schema id, even if a point is restored twice', () =>
    simulateBackup({}, async (fixture, client) => {
      await storePoints(fixture, client, ['a']);
      fixture.store.faults.fail({ operation: 'put', code: 'FAILED', times: 1e9 });
      let highest = [0, await newProducerId(client), 0];
      for (let restores = 0; restores < 2; restores++) {
        const { node } = await fixture.restore();
        const [floor] = await readCommitted(node, '_schemas', 0);
        assert.equal(floor!.key, SCHEMA_ID_FLOOR_KEY);
        assert.equal(findPartition(node, '_schemas').config.log.compacts, true);
        const used = [
          imageOf(node).topics.get('t')!.partitions[0]!.leaderEpoch,
          imageOf(node).nextProducerId,
          (JSON.parse(floor!.value) as { maxId: number }).maxId,
        ];
        for (const [i, value] of used.entries()) assert(value > highest[i]! + 50, `${value} is too low`);
        highest = used;
        await node.sleep(60_000);
      }
    }));

  test('skips a schema id that is higher than the clock', () =>
    simulateBackup({}, async (fixture, client) => {
      await createTopic(client, '_schemas');
      await put(fixture.primary, '_schemas', '{"id":900000000}');
      await fixture.primary.sleep(POINT_MS);
      assert.match((await fixture.restoreValues('_schemas')).at(-1)!, /^{"maxId":90001\d{4}}$/);
    }));

  test('does not let a running producer commit a transaction whose other records were lost', () =>
    simulateBackup({}, async (fixture, client) => {
      const { primary } = fixture;
      await createTopic(client, 't', 2);
      const producer = await initProducerWithRetry(
        primary,
        await connectToTxnCoordinator(primary, client, 'id'),
        'id',
      );
      await addPartitions(client, producer, 't', [0, 1]);
      const options = { version: 11, transactionalId: 'id' };
      const { errorCode } = await produce(client, 't', transactional(['debit'], producer), options);
      assert.equal(errorCode, ErrorCode.NONE);
      await primary.sleep(POINT_MS);
      const { node } = await fixture.restore();
      await node.sleep(1000);
      const { error } = await endTransaction(await node.connect(), producer, true, 4);
      assert.equal(error, 'INVALID_PRODUCER_ID_MAPPING');
      assert.deepEqual(await readCommitted(node, 't', 0), []);
      const next = await initProducerWithRetry(node, await node.connect(), 'id');
      assert(next.producerId > producer.producerId);
    }));
});

describe('the data directory', () => {
  test('is left alone unless it is empty', () =>
    simulateBackup({}, async (fixture, client) => {
      await storePoints(fixture, client, ['a']);
      await fixture.primary.stop();
      await assert.rejects(fixture.restoreInto(fixture.primary), /is not empty/);
    }));

  test('is complete or refused after a power failure at any moment, and can be restored again', () =>
    simulateBackup({}, async (fixture, client) => {
      await storePoints(fixture, client, ['a']);
      const objects = await alter(fixture, {});
      const outcomes = new Set<string>();
      for (let delayMs = 0.5; !outcomes.has('complete'); delayMs += 1) {
        const node = fixture.createNode(false);
        void fixture.restoreInto(node, { objects });
        await node.sleep(delayMs);
        node.powerCut();
        const isRefused = await node.disk.exists('/data/restoring');
        if (!isRefused && !(await node.disk.exists('/data/metadata'))) continue;
        outcomes.add(isRefused ? 'refused' : 'complete');
        if (isRefused) {
          await assert.rejects(node.start(), /incomplete restore/);
          await fixture.restoreInto(node, { objects });
        }
        await node.start();
        assert.equal((await readCommitted(node, 't', 0)).length, 1);
        node.processCrash();
      }
      assert(outcomes.has('refused'));
    }));
});

describe('damage', () => {
  test('any corrupt or missing object is refused with the last usable time', () =>
    simulateBackup(DATA_OBJECTS, async (fixture, client) => {
      const [first, second] = await storePoints(fixture, client, ['a', 'b', 'c']);
      const usable = new Date(first!.point!.timeMs).toISOString();
      for (const key of [manifestKey(1, second!.sequence), dataKey(1, second!.objects[0]!)]) {
        const bytes = fixture.store.objects.get(key)!;
        for (const damaged of [null, bytes.subarray(0, -1), bytes.with(30, bytes[30]! ^ 1)]) {
          const objects = await alter(fixture, { [key]: damaged });
          const message = new RegExp(`is damaged. The object ${key} .* last usable time is ${usable}`);
          await assert.rejects(fixture.restore({ objects }), { code: 'DAMAGED', message });
          assert.deepEqual(await fixture.restoreValues('t', { objects, atMs: Date.parse(usable) }), ['a']);
        }
      }
    }));

  test('forged objects with valid checksums are refused', () =>
    simulateBackup(DATA_OBJECTS, async (fixture, client) => {
      const manifest = (await storePoints(fixture, client, ['a']))[0]!;
      const { metadata } = manifest.point!;
      const [object] = manifest.objects;
      const [copy] = manifest.copies;
      const seal = (name: string, content: Uint8Array) => Buffer.concat(fixture.cipher.seal(name, content));
      const key = manifestKey(1, manifest.sequence);
      const forge = (change: Partial<Manifest>, objects: Record<string, Uint8Array> = {}) =>
        alter(fixture, {
          ...objects,
          [key]: seal(key, encodeManifest({ ...manifest, ...change }, manifest.batches)),
        });
      const forgeMetadata = (from: string, to: string) => {
        const name = dataKey(1, metadata);
        const text = Buffer.from(fixture.cipher.open(name, fixture.store.objects.get(name)!)).toString();
        const content = seal(name, Buffer.from(text.replace(from, to)));
        const forged = { ...metadata, bytes: content.length };
        return forge(
          { point: { ...manifest.point!, metadata: forged } },
          { [dataKey(1, metadata)]: content },
        );
      };
      const zeros = seal(dataKey(1, object!), new Uint8Array(object!.chunks[0]!.bytes));
      const forgeries = [
        forgeMetadata('"name":"t"', '"name":"../../t"'),
        forgeMetadata('"topics":[', '"topics":[null,'),
        forge({ objects: [{ ...object!, name: '../../key' }] }),
        forge({ point: { ...manifest.point!, metadata: { ...metadata, bytes: 2 ** 40 } } }),
        forge({ copies: [{ ...copy!, endOffset: 2 ** 52 }] }),
        forge({ copies: [null as never] }),
        forge({ parent: manifest.link }),
        forge({}, { [dataKey(1, object!)]: zeros }),
      ];
      for (const objects of await Promise.all(forgeries))
        await assert.rejects(fixture.restore({ objects }), { code: 'DAMAGED' });
    }));

  test('after the loss or corruption of any object, exactly the listed points can be restored', () =>
    simulateBackup({ limits: { smallRoundBytes: 100, mergeFactor: 2 } }, async (fixture, client) => {
      await storePoints(fixture, client, ['a', 'b', 'large'.repeat(20), 'd', 'e']);
      await fixture.primary.stop();
      const times = fixture.manifests.map(({ point }) => point!.timeMs);
      for (const [key, bytes] of fixture.store.objects) {
        if (!key.startsWith('cycles/')) continue;
        for (const damaged of [null, bytes.with(30, bytes[30]! ^ 1)]) {
          const objects = await alter(fixture, { [key]: damaged });
          const { usable } = (await fixture.inspect(damaged ? 'content' : 'names', objects)).cycles[0]!;
          for (const atMs of times) {
            const isRestored = await fixture.restoreInto(fixture.createNode(false), { objects, atMs }).then(
              ({ timeMs }) => timeMs === atMs,
              (error: unknown) => {
                assert.match(String(error), /is damaged/);
                return false;
              },
            );
            assert.equal(
              usable.some(({ fromMs, toMs }) => fromMs <= atMs && atMs <= toMs),
              isRestored,
              `${key} at ${atMs}`,
            );
          }
        }
      }
    }));

  test('a restarted broker repairs a backup whose last manifest is corrupt', () =>
    simulateBackup({}, async (fixture, client) => {
      await storePoints(fixture, client, ['a', 'b']);
      await fixture.primary.stop();
      fixture.store.objects.get(manifestKey(1, fixture.manifests.at(-1)!.sequence))!.fill(0, 30, 40);
      await fixture.primary.start();
      await fixture.primary.sleep(60_000);
      assert.deepEqual(await fixture.restoreValues('t'), ['a', 'b']);
    }));

  test('an empty location is reported', () =>
    simulateBackup({}, (fixture) =>
      assert.rejects(fixture.restore({ objects: new SimulatedObjectStore() }), /There is no complete backup/),
    ));
});
