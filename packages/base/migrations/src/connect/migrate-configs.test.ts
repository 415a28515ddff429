import assert from 'node:assert/strict';
import { test } from 'node:test';
import { migrateConfigs } from './migrate-configs.ts';

const COLLECTOR = { 'connector.class': 'http', topic: 'clicks', 'key.field': 'visitor' };

const migrate = (configs: Record<string, Record<string, string>>) =>
  Object.fromEntries(migrateConfigs(Object.entries(configs).map(([name, config]) => ({ name, config }))));

test("removes a collector's own address and limits, and says what replaces them", () => {
  const earlier = { port: '8081', host: '0.0.0.0', 'max.rate': '5', 'address.header': 'x-real-ip' };
  const { config, changes } = migrate({ collect: { ...COLLECTOR, ...earlier } })['collect']!;
  assert.deepEqual(config, COLLECTOR);
  assert.match(
    changes.join(' '),
    /--collector 0\.0\.0\.0:8081\..*--collector-trusted-proxies.*"budget.bytes"/,
  );
});

test('corrects the values that a collector no longer accepts', () => {
  const earlier = {
    'max.body.bytes': '99999999',
    'cors.origins': 'https://Shop.example:443/, ${env:ORIGIN}',
  };
  assert.partialDeepStrictEqual(migrate({ collect: { ...COLLECTOR, ...earlier } })['collect']!.config, {
    'max.body.bytes': '8388608',
    'cors.origins': 'https://shop.example,${env:ORIGIN}',
  });
});

test('gives other paths to the collectors that only their ports have distinguished', () => {
  const migrated = migrate({
    web: { ...COLLECTOR, port: '8081' },
    'my app': { ...COLLECTOR, port: '8082' },
    views: { ...COLLECTOR, port: '8083', path: '/views' },
  });
  assert.deepEqual(
    Object.values(migrated).map(({ config }) => config['path']),
    ['/collect/web', '/collect/my_app', '/views'],
  );
});

test('changes no valid config, and omits those of Kafka Connect', () => {
  const collect = { ...COLLECTOR, 'cors.origins': '*, null, https://shop.example' };
  const sink = { 'connector.class': 'custom', port: '5432' };
  const java = { 'connector.class': 'io.confluent.connect.s3.S3SinkConnector' };
  assert.deepEqual(migrate({ collect, sink, java }), {
    collect: { config: collect, changes: [] },
    sink: { config: sink, changes: [] },
  });
});

test('states the former defaults of a PostgreSQL sink only if it has no revision', () => {
  const config = { 'connector.class': 'postgres', topics: 'audit.events' };
  const migrated = migrateConfigs([
    { name: 'older', config },
    { name: 'newer', config, revision: 1 },
  ]);
  assert.equal(migrated.get('older')!.config['topics.to.tables.mapping'], 'audit.events:audit.events');
  assert.match(migrated.get('older')!.changes.join(), /topics.to.tables.mapping.*project file/);
  assert.deepEqual(migrated.get('newer'), { config, changes: [] });
});

test('lets a sink continue to append rows, and repeats no step of format 0', () => {
  const sink = { 'connector.class': 'debezium-postgres' };
  const replica = { ...sink, 'insert.mode': 'upsert' };
  const migrated = migrateConfigs([
    { name: 'oldest', config: sink },
    { name: 'history', config: sink, format: 1 },
    { name: 'replica', config: replica, format: 1 },
  ]);
  for (const name of ['oldest', 'history']) {
    assert.deepEqual(migrated.get(name)!.config, { ...sink, 'insert.mode': 'insert' });
    assert.match(migrated.get(name)!.changes.join(), /"insert.mode" is now insert/);
  }
  assert.deepEqual(migrated.get('replica'), { config: replica, changes: [] });
});
