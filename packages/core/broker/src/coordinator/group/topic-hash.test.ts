import assert from 'node:assert/strict';
import { test } from 'node:test';
import { groupHash, topicHash, type HashedTopic } from './topic-hash.ts';

const orders: HashedTopic = { name: 'orders', id: 'zTI0QeztTwWKfUlYry6UHw', racks: [[], [], []] };
const payments: HashedTopic = { name: 'payments', id: 'F5HRSEAwSlK5swFoYgw58A', racks: [[], []] };
const hashTopics = (...topics: readonly HashedTopic[]): bigint =>
  groupHash(new Map(topics.map((topic) => [topic.name, topicHash(topic)])));

test('matches the hashes that Kafka 4.3.1 wrote for the same topics', () => {
  assert.equal(BigInt.asUintN(64, hashTopics(orders)), 0x930c76f6344d4ce0n);
  assert.equal(BigInt.asUintN(64, hashTopics(payments, orders)), 0x8d912dd921f5d1a1n);
  assert.equal(groupHash(new Map()), 0n);
});

test('the hash changes with partitions and racks but not with the order of racks', () => {
  const hashWithRacks = (...racks: readonly string[][]): bigint => topicHash({ ...orders, racks });
  const hashes = [[[]], [[], []], [['a'], []], [['a', 'b'], []], [['a'], ['b']]].map((racks) =>
    hashWithRacks(...racks),
  );
  assert.equal(new Set(hashes).size, hashes.length);
  assert.equal(hashWithRacks(['a', 'b']), hashWithRacks(['b', 'a']));
});
