import assert from 'node:assert/strict';
import { test } from 'node:test';
import { consumesTopic, type SinkConfig } from './sink-config.ts';

test('topics.regex never matches the topic with the passwords of the built-in worker', () => {
  const config = { 'topics.regex': 'a|.*' } as SinkConfig;
  assert.equal(consumesTopic(config, '__moldau_connect_configs'), false);
  assert.equal(consumesTopic(config, 'clicks'), true);
});
