import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cdcConnectors } from '@moldau/cdc';
import type { RawConfig } from '../config/parse-config.ts';
import { trustedAccess } from '../plan/connector-access.ts';
import { planConnectors, type PlannedSource } from '../plan/connector-plan.ts';
import { specifyTopic } from './topic-creation.ts';

const CONFIG = {
  'connector.class': 'io.debezium.connector.postgresql.PostgresConnector',
  'connection.url': 'postgres://a@db/shop',
  'topic.prefix': 'shop',
  'topic.creation.default.partitions': 3,
  'topic.creation.default.compression.type': 'lz4',
  'topic.creation.groups': 'logs, rest',
  'topic.creation.logs.include': '.*_log,audit',
  'topic.creation.logs.exclude': 'long_.*',
  'topic.creation.logs.retention.ms': 5,
  'topic.creation.rest.include': '.*_log',
  'topic.creation.rest.partitions': 1,
};

async function plan(overrides: RawConfig): Promise<PlannedSource> {
  const [planned] = await planConnectors(
    { shop: { ...CONFIG, ...overrides } },
    { access: trustedAccess({}), plugins: cdcConnectors },
  );
  return planned as PlannedSource;
}

test('the first group that matches the whole name of a topic applies', async () => {
  const { common, warnings } = await plan({});
  assert.deepEqual(warnings, []);
  for (const spec of [
    { topic: 'a_log', partitions: 3, configs: { 'retention.ms': '5' } },
    { topic: 'long_log', partitions: 1, configs: {} },
    { topic: 'audits', partitions: 3, configs: { 'compression.type': 'lz4' } },
  ])
    assert.deepEqual(specifyTopic(common, spec.topic), spec);
});

test('rejects a group that is invalid or would have no effect', async () => {
  await assert.rejects(plan({ 'topic.creation.logs.include': '(' }), /regular expressions/);
  await assert.rejects(plan({ 'topic.creation.logs.partitions': 'x' }), /an integer/);
  await assert.rejects(plan({ 'topic.creation.default.partitions': undefined }), /needs/);
});
