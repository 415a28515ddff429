import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeTopicSchemas } from './topic-schemas.ts';

const SUBJECTS = ['orders-value', 'orders-eu-value', 'orders-shop.Paid', 'orders-Sent', ':.eu:orders-key'];
const describe = (configs: Record<string, string>) =>
  describeTopicSchemas('orders', (name) => configs[name], SUBJECTS);

test('finds the subjects of a topic by its strategy and context', () => {
  assert.deepEqual(describeTopicSchemas('orders', undefined, SUBJECTS), {
    keySubject: 'orders-key',
    valueSubject: 'orders-value',
    subjects: ['orders-value', 'orders-shop.Paid'],
    validation: null,
  });
  const strategy = { 'confluent.value.subject.name.strategy': 'io.confluent.TopicRecordNameStrategy' };
  assert.deepEqual(describe(strategy).subjects, ['orders-value', 'orders-shop.Paid', 'orders-Sent']);
  const { valueSubject, subjects } = describe({ 'confluent.schema.validation.context.name': '.eu' });
  assert.deepEqual([valueSubject, subjects], [':.eu:orders-value', [':.eu:orders-key']]);
});

test('reports validation only for a part that has it enabled', () => {
  const { validation } = describe({
    'confluent.value.schema.validation': 'true',
    'moldau.schema.id.validation.action': 'log',
    'moldau.value.payload.validation': 'reject',
  });
  assert.deepEqual(
    validation?.map(({ part, id, payload }) => `${part} ${id} ${payload}`),
    ['key off off', 'value log reject'],
  );
});
