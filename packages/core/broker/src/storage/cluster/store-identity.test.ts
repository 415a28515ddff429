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
import { checkStoreIdentity, hasStore } from './store-identity.ts';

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
      await assert.rejects(checkStoreIdentity(database, used), /belongs to another cluster/);
      assert.equal(await hasStore(database), false);
      // Several processes may start concurrently.
      await Promise.all([1, 2, 3].map(() => checkStoreIdentity(database, own)));
      assert.equal(own.objects.size, 1);
      await checkStoreIdentity(database, own);
      const other = new SimulatedObjectStore();
      await assert.rejects(checkStoreIdentity(database, other), { code: 'NON_RETRIABLE' });
      assert.equal(other.objects.size, 0);
      assert.equal(await hasStore(database), true);

      const [key, content] = [...own.objects][0]!;
      await own.remove([key]);
      const object = newObjectId(random);
      await new PostgresSequencer(database).reserve([object]);
      await database.query({ name: '', text: `update objects set state = 'used'` });
      const message = (text: RegExp) => ({ code: 'NON_RETRIABLE', message: text });
      await assert.rejects(checkStoreIdentity(database, own), message(/another bucket.*If you already do/));
      await own.put(`log/${object}`, [Buffer.from('records')]);
      await assert.rejects(
        checkStoreIdentity(database, own),
        message(/is missing.*create an object of that name/),
      );
      await own.put(key, [content]);
      await checkStoreIdentity(database, own);
    } finally {
      await database.close();
    }
  });
});
