// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, it } from 'node:test';
import { NodeClock } from '@moldau/runtime/node';
import { SeededRandom, SimulatedObjectStore } from '@moldau/runtime/simulated';
import { testDatabase } from '../../../test-support/test-database.ts';
import { silentLogger } from '../../instrumentation/logger.ts';
import { registerStore } from '../../storage/cluster/store-identity.ts';
import { migrate } from '../../storage/postgres/migrate.ts';
import { openPostgres } from '../../storage/postgres/postgres-database.ts';
import { ClusterBucket } from './cluster-bucket.ts';

const postgres = await testDatabase('cluster_bucket');
after(() => postgres.drop());

it('stops a process if the others register at another endpoint', { skip: postgres.missing }, async (t) => {
  const clock = new NodeClock();
  const url = 's3://records';
  const database = await openPostgres({ url: postgres.url, clock });
  t.after(() => database.close());
  await migrate(database);
  await database.query({
    name: '',
    text: `insert into sessions (id, directory, host, program, schema_version, broker_ids, secret, lease_end)
      values ('other', '', 'host-2', '', 0, '{}', '', now())`,
  });
  const bucket = new ClusterBucket({
    database,
    objects: new SimulatedObjectStore(),
    url,
    clock,
    random: new SeededRandom(1),
    logger: silentLogger(),
    intervalMs: 6000,
    readOnly: false,
  });
  t.after(() => bucket.close());
  const fatal = Promise.withResolvers<Error>();
  await bucket.start({ acknowledged: () => [], topicName: () => undefined, onFatal: fatal.resolve });
  assert.deepEqual(bucket.awaitedHosts, ['host-2']);

  await database.query({ name: '', text: 'update sessions set bucket = $1' }, [url]);
  await registerStore(database, new SimulatedObjectStore(), url);
  assert.match((await fatal.promise).message, /Use the same --bucket as the other brokers/);
  assert.equal(bucket.isInUse, false);
});
