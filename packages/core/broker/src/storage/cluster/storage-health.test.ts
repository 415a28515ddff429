import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SimulatedObjectStore, SimulatedScheduler } from '@moldau/runtime/simulated';
import { scriptedDatabase } from '../../../test-support/scripted-database.ts';
import { range } from '../../../test-support/storage/log-fixture.ts';
import type { SqlValue } from '../postgres/database.ts';
import { DEFAULT_CLUSTER_LOG_CONFIG } from './config.ts';
import { newObjectId, objectKey } from './object-ids.ts';
import { OutageTracker } from './outage-tracker.ts';
import { StorageHealth } from './storage-health.ts';

/** @param unlisted the objects that PostgreSQL references, and that are not in the listing */
function createHealth({ unlisted = [] as string[], readOnly = false, isDatabaseUp = true } = {}) {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const { clock, random } = scheduler;
  const objects = new SimulatedObjectStore({ scheduler });
  const events: string[] = [];
  const record = (fields: object): void => void events.push((fields as { event: string }).event);
  const logger = { info: record, warn: record, error: record };
  const deps = { clock, random, logger, config: DEFAULT_CLUSTER_LOG_CONFIG };
  const outages = {
    database: new OutageTracker('postgres', deps),
    store: new OutageTracker('object_store', deps),
  };
  const listings: SqlValue[][] = [];
  const database = scriptedDatabase((_sql, values) => {
    if (!isDatabaseUp) throw new Error('down');
    if (values.length > 0) listings.push([...values]);
    return unlisted.map((id) => ({ id }));
  });
  const health = new StorageHealth({
    database,
    objects,
    clock,
    random,
    outages,
    readOnly,
    writeError: () => undefined,
  });
  const check = async (): Promise<string[]> =>
    (await scheduler.run(health.check())).map(({ message }) => message.split(/[:,]/)[0]!);
  return { scheduler, objects, events, listings, health, check };
}

describe('a probe', () => {
  it('of object storage fails after ten seconds without a response', async () => {
    const { scheduler, objects, health } = createHealth();
    objects.faults.setLatencies({ put: { minMs: 60_000, maxMs: 60_000 } });
    assert.equal(await scheduler.run(health.probe('object_store')), 'no response within 10000 ms');
  });

  it('deletes the object that a failed probe has left', async () => {
    const { scheduler, objects, health } = createHealth();
    objects.faults.fail({ operation: 'get' });
    assert.notEqual(await scheduler.run(health.probe('object_store')), undefined);
    assert.equal(objects.objects.size, 1);
    assert.equal(await scheduler.run(health.probe('object_store')), undefined);
    assert.equal(objects.objects.size, 0);
  });

  it('tests only the named service, and writes nothing in read-only mode', async () => {
    const { scheduler, objects, events, health } = createHealth({ isDatabaseUp: false, readOnly: true });
    assert.equal(await scheduler.run(health.probe('object_store')), undefined);
    assert.equal(await scheduler.run(health.probe('postgres')), 'down');
    assert.deepEqual([events, objects.requests.put], [['postgres.unavailable'], 0]);
  });
});

describe('a storage check', () => {
  it('leaves no object, and serves concurrent callers with one run', async () => {
    const { objects, health, check } = createHealth();
    void health.check();
    assert.deepEqual(await check(), []);
    assert.deepEqual([objects.requests.put, objects.objects.size], [1, 0]);
  });

  it('reports an outage of PostgreSQL as one problem', async () => {
    assert.deepEqual(await createHealth({ isDatabaseUp: false }).check(), ['cannot commit to PostgreSQL']);
  });

  it('reports an object that is read back with other content, until that stops', async () => {
    const { objects, events, check } = createHealth();
    objects.tamper = (_key, bytes) => bytes.toReversed();
    assert.deepEqual(await check(), ['cannot write to and read from object storage']);
    objects.tamper = undefined;
    assert.deepEqual(await check(), []);
    assert.deepEqual(events, ['object_store.unavailable', 'object_store.available']);
  });

  it('reports five missing objects at most, and none that was written after the listing', async () => {
    const { scheduler, objects, health } = createHealth({ unlisted: ['late', ...range(0, 9).map(String)] });
    await scheduler.run(objects.put('log/late', [Buffer.from('records')]));
    assert.deepEqual(
      (await scheduler.run(health.check())).map(({ location }) => location),
      range(0, 5).map((id) => `log/${id} in ${objects.name}`),
    );
  });

  it('does not report an object as missing if it cannot be read', async () => {
    const { objects, check } = createHealth({ unlisted: ['unknown'], readOnly: true });
    objects.faults.fail({ operation: 'get' });
    assert.deepEqual(await check(), ['cannot check stored objects']);
    assert.equal(objects.requests.put, 0);
  });

  for (const count of [3, 3000])
    it(`compares exactly the range of IDs that it has listed, of ${count} objects`, async () => {
      const { scheduler, objects, listings, check } = createHealth();
      const ids = range(0, count).map(() => newObjectId(scheduler.random));
      const keys = [...ids, `${ids[0]}.tmp`].map(objectKey);
      await scheduler.run(Promise.all(keys.map((key) => objects.put(key, [Buffer.from(key)]))));
      for (const _ of range(0, 4)) await check();
      for (const [after, upTo, listed] of listings as [string, string, string[]][]) {
        assert.deepEqual(listed, ids.filter((id) => id > after && id <= upTo).sort());
        assert.ok(listed.length >= 999 || upTo.startsWith('ffffffff'), 'a short page reaches the last ID');
      }
      assert.equal(new Set(listings.map(([after]) => after)).size, count === 3 ? 1 : 4);
    });
});
