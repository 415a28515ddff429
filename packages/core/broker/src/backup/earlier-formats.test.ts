// Earlier releases wrote the samples. One with a key has the topic `t` in two cycles:
//
//   cycle 1   0 s: a     5 s: a user, an ACL, a password, an offset     10 s: b, in a transaction     20 s
//   cycle 2   20 s: also an open transaction, and c
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, test } from 'node:test';
import { readFileIfExists } from '@moldau/runtime';
import {
  BackupFixture,
  type FixtureOptions,
  HOUR_MS,
  POINT_MS,
  put,
} from '../../test-support/backup/backup-fixture.ts';
import { committedOffset } from '../../test-support/requests/groups.ts';
import { createTopic } from '../../test-support/requests/topics.ts';
import type { SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';
import { planDrill } from '../metadata/controller/owner-epoch.ts';
import { OwnerFile } from '../owner/owner-file.ts';
import { BackupStore, hasBackup } from './backup-store.ts';
import { openOwnerRecords } from './open-owner-records.ts';

const MIGRATION = import.meta.resolve('@moldau/migrations/backup/earlier-backup');
// Simulated time does not wait for a module to be read from the disk.
await import(MIGRATION);

const secret = 'k'.repeat(32);
const START_MS = 1_767_225_600_000;
const RETENTION_MS = 600_000;

async function addSample({ store }: BackupFixture, name: string): Promise<void> {
  const text = readFileSync(new URL(`samples/${name}.json`, MIGRATION), 'utf8');
  for (const [key, content] of Object.entries(JSON.parse(text) as Record<string, string>))
    await store.put(key, [Buffer.from(content, 'base64')]);
}

/** Runs `body` with the sample in the store, a minute after its start. No broker runs. */
async function simulate(
  name: string,
  options: FixtureOptions,
  body: (fixture: BackupFixture) => Promise<void>,
): Promise<void> {
  const config = [
    'offsets.topic.num.partitions=1',
    'transaction.state.log.num.partitions=1',
    // A sample with an ACL does not start without an authorizer.
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users=User:ANONYMOUS',
  ];
  const fixture = new BackupFixture({ retentionMs: RETENTION_MS, config, ...options });
  const run = async (): Promise<void> => {
    await addSample(fixture, name);
    await fixture.primary.sleep(60_000);
    await body(fixture);
  };
  await fixture.scheduler.run(run(), { limitMs: 24 * HOUR_MS });
}

const contextOf = (node: SimulatedCluster) => node.running.brokers[0]!.context;
const listKeys = ({ store }: BackupFixture, pattern: RegExp): string[] =>
  [...store.objects.keys()].filter((key) => pattern.test(key)).sort();
const listEarlierKeys = (fixture: BackupFixture): string[] => listKeys(fixture, /^(?!cycles\/|owner\/)/);

/** Starts a node that is no drill, and has the data of a point and the token of the sample's owner. */
async function startAsUpgraded(fixture: BackupFixture, atMs?: number): Promise<SimulatedCluster> {
  const node = fixture.primary;
  await fixture.restoreInto(node, { atMs });
  const { record, lastSequence } = await openOwnerRecords(
    new BackupStore(fixture.store, fixture.cipher),
  ).read();
  const file = new OwnerFile(node.disk, '/data');
  await file.load();
  await file.update({ tokens: lastSequence === 0 ? [] : [record!.token], sequence: lastSequence });
  await node.start();
  await contextOf(node).metadata.propose((image) => ({
    changes: planDrill(image, null),
    response: undefined,
  }));
  await node.sleep(10 * POINT_MS);
  return node;
}

for (const format of [1, 3])
  describe(`format ${format}`, () => {
    const keyed = `format-${format}-with-key`;
    const plain = `format-${format}`;

    test('restores records, transactions, offsets, users and secrets, and changes no object', () =>
      simulate(keyed, { secret }, async (fixture) => {
        const before = new Map(fixture.store.objects);
        assert.deepEqual(await fixture.restoreValues('t'), ['a', 'b', 'c']);
        assert.deepEqual(await fixture.restoreValues('t', { atMs: START_MS + 15_000 }), ['a', 'b']);
        assert.deepEqual(await fixture.restoreValues('t', { atMs: START_MS + 1000 }), ['a']);
        const node = fixture.createNode(false);
        const { isEncrypted, predatesEncryption } = await fixture.restoreInto(node);
        assert.deepEqual([isEncrypted, predatesEncryption], [format === 3, format === 1]);
        const key = await readFileIfExists(node.disk, '/data/secrets.key');
        assert.equal(key && Buffer.from(key).toString(), format === 3 ? 's'.repeat(32) : undefined);
        await node.start();
        await node.sleep(1000);
        assert.equal((await committedOffset(await node.connect(), 'g', 't', 0)).offset, 1);
        const { acls, scramCredentials, brokerConfigs } = contextOf(node).metadata.image;
        assert.deepEqual([acls.size, scramCredentials.size], [1, 1]);
        assert.deepEqual([...brokerConfigs.get('7')!.values()], ['hunter2']);
        assert.deepEqual(new Map(fixture.store.objects), before);
      }));

    test('restores a backup without a key, but does not take it for an encrypted one', () =>
      simulate(plain, {}, async (fixture) => {
        assert(await hasBackup(fixture.store));
        assert.deepEqual(await fixture.restoreValues('t'), ['a']);
        await assert.rejects(fixture.restore({ secret }), { code: 'WRONG_KEY', message: /forged/ });
      }));

    test('lists and verifies the points, and names a missing object as it is stored', () =>
      simulate(keyed, { secret }, async (fixture) => {
        const describeCycles = async (depth: 'names' | 'content') =>
          (await fixture.inspect(depth)).cycles.map(({ usable, problems }) => [
            ...usable.map(({ fromMs, toMs }) =>
              [fromMs, toMs].map((ms) => Math.floor((ms - START_MS) / 1000)),
            ),
            ...problems,
          ]);
        for (const depth of ['names', 'content'] as const)
          assert.deepEqual(await describeCycles(depth), [[[0, 20]], [[20, 20]]]);
        const [key] = listKeys(fixture, /000002\/data/);
        await fixture.store.remove([key!]);
        assert.deepEqual(await describeCycles('names'), [[[0, 20]], [`The object ${key} is missing.`]]);
        await assert.rejects(fixture.restore(), {
          message: new RegExp(`${key} is missing. The last usable`),
        });
      }));

    for (const how of ['an upgrade', 'a takeover'])
      test(`continues after ${how} in a new cycle, and removes the earlier ones when they expire`, () =>
        simulate(keyed, { secret }, async (fixture) => {
          const node = fixture.primary;
          const earlierKeys = listEarlierKeys(fixture);
          if (how === 'an upgrade') await startAsUpgraded(fixture);
          else {
            await fixture.restoreInto(node);
            await node.start();
            const report = await contextOf(node).owner.takeOver(false);
            assert.partialDeepStrictEqual(report, { backupError: null, formerOwner: 'n0-broker:9092' });
          }
          await put(node, 't', 'd');
          await node.sleep(2 * POINT_MS);
          await node.stop();
          await node.start();
          await put(node, 't', 'e');
          await node.sleep(2 * POINT_MS);
          assert.deepEqual(listKeys(fixture, /^cycles\/(?!000003)/), []);
          assert.deepEqual(listEarlierKeys(fixture), earlierKeys);
          assert.deepEqual(await fixture.restoreValues('t'), ['a', 'b', 'c', 'd', 'e']);
          assert.deepEqual(await fixture.restoreValues('t', { atMs: START_MS + 1000 }), ['a']);
          await node.stop();
          await node.sleep(RETENTION_MS);
          await node.start();
          await node.sleep(2 * POINT_MS);
          assert.deepEqual(listEarlierKeys(fixture), []);
          assert.deepEqual(await fixture.restoreValues('t'), ['a', 'b', 'c', 'd', 'e']);
          assert.doesNotMatch(node.logged.join(), /"backup\.|owner\.unconfirmed/);
        }));

    test('makes a drill of an upgraded directory that lacks records of the backup', () =>
      simulate(keyed, { secret }, async (fixture) => {
        const node = await startAsUpgraded(fixture, START_MS + 15_000);
        assert.equal(contextOf(node).metadata.image.drill, 'behind');
        assert.deepEqual(listKeys(fixture, /^cycles\//), []);
      }));

    test('leaves the backup of another cluster alone, even without its owner record', () =>
      simulate(plain, {}, async (fixture) => {
        const node = fixture.primary;
        for (const removed of [[], listKeys(fixture, /^owner\//)]) {
          await fixture.store.remove(removed);
          const before = new Map(fixture.store.objects);
          await node.start();
          await node.sleep(10 * POINT_MS);
          assert.match(contextOf(node).owner.error!, /belongs to another cluster/);
          assert.deepEqual(new Map(fixture.store.objects), before);
          await node.stop();
        }
      }));
  });

test('writes the first claim in format 3, so that a running owner of that format yields', () =>
  simulate('format-3', {}, async (fixture) => {
    const node = await startAsUpgraded(fixture);
    await node.stop();
    await node.start();
    const headers = listKeys(fixture, /^owner\//).map((key) =>
      Buffer.from(fixture.store.objects.get(key)!).toString('latin1', 0, 15),
    );
    assert.deepEqual(headers, ['moldau-backup 3', 'moldau-backup 3', 'moldau-backup 5']);
  }));

test('restores a point of format 1 with a key that was added in the upgrade', () =>
  simulate('format-1', { secret }, async (fixture) => {
    const node = fixture.primary;
    await fixture.restoreInto(node, { secret: undefined });
    await node.start();
    await contextOf(node).owner.takeOver(false);
    await node.sleep(2 * POINT_MS);
    const { report } = await fixture.restore({ atMs: START_MS + 1000 });
    assert.match(report.warnings[0]!, /did not encrypt its backup/);
  }));

test('rejects a cycle of format 1 that is planted before those of an encrypted backup', async () => {
  const fixture = new BackupFixture({ secret, retentionMs: 1000 });
  const node = fixture.primary;
  const run = async (): Promise<void> => {
    await node.sleep(60_000);
    await node.start();
    await node.sleep(POINT_MS);
    await createTopic(await node.connect(), 't');
    await put(node, 't', 'own');
    await node.sleep(2 * POINT_MS);
    await node.stop();
    await fixture.store.remove(listKeys(fixture, /^cycles\/000001/));
    await addSample(fixture, 'format-1');
    assert.deepEqual(await fixture.restoreValues('t'), ['own']);
    await assert.rejects(fixture.restore({ atMs: START_MS + 1000 }), /belongs to another backup/);
  };
  await fixture.scheduler.run(run());
});
