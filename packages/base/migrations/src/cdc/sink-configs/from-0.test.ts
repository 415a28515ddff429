import assert from 'node:assert/strict';
import { test } from 'node:test';
import { migratePostgresSinkConfig } from './from-0.ts';

const REPLICA = {
  'connector.class': 'debezium-postgres',
  'insert.mode': 'upsert',
  'primary.key.mode': 'record_key',
  'delete.enabled': 'true',
};
const EVENTS = { 'connector.class': 'postgres', topics: 'audit.events, clicks' };

test('a replica keeps its table names, and deletes only what it did before', () => {
  const migrated = migratePostgresSinkConfig(REPLICA);
  assert.deepEqual(migrated, { ...REPLICA, 'truncate.enabled': 'false', 'quote.identifiers': 'false' });
  assert.deepEqual(migratePostgresSinkConfig(migrated), migrated);
});

test('a topic with a dot keeps its schema and its table', () => {
  const findMapping = (config: object): string | undefined =>
    migratePostgresSinkConfig({ ...EVENTS, ...config })['topics.to.tables.mapping'];
  assert.equal(findMapping({}), 'audit.events:audit.events');
  assert.equal(
    findMapping({ 'table.name.format': '${topic}_log', 'topics.to.tables.mapping': 'clicks:c' }),
    'clicks:c,audit.events:audit.events_log',
  );
});

test('leaves a config whose meaning has not changed', () => {
  for (const config of [
    { ...REPLICA, 'replica.mode': 'false' },
    { ...REPLICA, 'insert.mode': 'insert' },
    { ...REPLICA, 'connector.class': 'io.debezium.connector.jdbc.JdbcSinkConnector' },
    { ...EVENTS, 'connector.class': 'io.confluent.connect.jdbc.JdbcSinkConnector' },
    { ...EVENTS, 'table.name.format': 'everything' },
    { ...EVENTS, 'topics.to.tables.mapping': 'audit.events:log' },
    { 'connector.class': 'postgres', 'topics.regex': 'clicks.*' },
  ])
    assert.deepEqual(migratePostgresSinkConfig(config), config);
});
