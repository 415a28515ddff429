// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, describe, it } from 'node:test';
import { SeededRandom, SimulatedObjectStore } from '@moldau/runtime/simulated';
import { NodeClock } from '@moldau/runtime/node';
import { migrate } from '../postgres/migrate.ts';
import { openPostgres } from '../postgres/postgres-database.ts';
import { testDatabase } from '../../../test-support/test-database.ts';
import { newObjectId } from './object-ids.ts';
import { PostgresSequencer } from './sequencer/postgres-sequencer.ts';
import { checkStoreIdentity, hasStore, readStoreId, registerStore } from './store-identity.ts';

const postgres = await testDatabase('store_identity');
after(() => postgres.drop());

describe('checkStoreIdentity', { skip: postgres.missing }, () => {
  it('accepts only the bucket that the first process registered', async () => {
    const database = await openPostgres({ url: postgres.url, clock: new NodeClock() });
    try {
      await migrate(database);
      const random = new SeededRandom(1);
      const own = new SimulatedObjectStore();
      const used = new SimulatedObjectStore();
      await used.put('cluster/another', [Buffer.from('marker')]);
      await assert.rejects(registerStore(database, used, 's3://used'), /belongs to another cluster/);
      assert.equal(await hasStore(database), false);
      const sessions = `insert into sessions (id, directory, host, program, schema_version, broker_ids, secret, lease_end, bucket)
        select host, '', host, '', 0, '{}', '', now(), bucket
        from (values ('a', 's3://own'), ('b', null), ('c', 's3://other')) as s (host, bucket)`;
      await database.query({ name: '', text: sessions });
      assert.deepEqual(await registerStore(database, own, 's3://own'), ['b', 'c']);
      assert.deepEqual([await hasStore(database), own.objects.size], [false, 0]);
      await database.query({ name: '', text: `update sessions set bucket = 's3://own'` });
      // Several processes may register concurrently.
      await Promise.all([1, 2, 3].map(() => registerStore(database, own, 's3://own')));
      const id = (await readStoreId(database))!;
      assert.equal(own.objects.size, 1);
      await checkStoreIdentity(database, own, id);
      const other = new SimulatedObjectStore();
      await assert.rejects(checkStoreIdentity(database, other, id), { code: 'NON_RETRIABLE' });
      assert.equal(other.objects.size, 0);
      assert.equal(await hasStore(database), true);

      const [key, content] = [...own.objects][0]!;
      await own.remove([key]);
      const object = newObjectId(random);
      await new PostgresSequencer(database).reserve([object]);
      await database.query({ name: '', text: `update objects set state = 'used'` });
      const message = (text: RegExp) => ({ code: 'NON_RETRIABLE', message: text });
      await assert.rejects(
        checkStoreIdentity(database, own, id),
        message(/another bucket.*If you already do/),
      );
      await own.put(`log/${object}`, [Buffer.from('records')]);
      await assert.rejects(
        checkStoreIdentity(database, own, id),
        message(/is missing.*create an object of that name/),
      );
      await own.put(key, [content]);
      await checkStoreIdentity(database, own, id);
    } finally {
      await database.close();
    }
  });
});
