import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hasStaleCoordinator } from './stale-coordinator.ts';

function listFailed(name: string, seconds: readonly number[]): number[] {
  const connection = { software: { name, version: '2' } };
  return seconds.filter((second) => hasStaleCoordinator(connection, second * 1000));
}

test('fails one lookup of each series that librdkafka sends', () => {
  for (const name of ['librdkafka', 'confluent-kafka-python'])
    assert.deepEqual(listFailed(name, [0, 2, 3, 4, 7, 14, 25, 34, 100, 110, 120, 130]), [4, 130]);
});

test('fails neither periodic lookups nor those of other clients', () => {
  assert.deepEqual(listFailed('librdkafka', [0, 1, 4, 600, 1200, 1800, 2400]), []);
  assert.deepEqual(listFailed('apache-kafka-java', [0, 1, 2, 3, 4]), []);
});
