import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Kafka } from '../kafka.ts';
import { canMissTombstones } from './topic-cleanup.ts';

/** A topic with one record for each ms from 0 to 99. It keeps a tombstone for 10 + 20 ms. */
function kafkaWith(policy: string): Kafka {
  const configs = { 'cleanup.policy': policy, 'min.compaction.lag.ms': '10', 'delete.retention.ms': '20' };
  const value = new Map(Object.entries(configs).map(([name, text]) => [name, { value: text }]));
  const list = async ([{ at }]: [{ at: 'latest' | { time: number } }]) => {
    const offset = at === 'latest' ? 100 : at.time < 100 ? at.time : -1;
    return { orThrow: () => [{ offset }] };
  };
  const describe = async () => [{ item: { name: 't' }, value }];
  return { admin: { configs: { describe }, offsets: { list } } } as unknown as Kafka;
}

for (const [reader, expected, { offset = 68, nowMs = 100, startedAtMs, policy = 'compact' }] of [
  ['has not read an old record', true, {}],
  ['lacks at most the marker before the recent records', false, { offset: 69 }],
  ['is behind in a topic without recent records', true, { offset: 98, nowMs: 500 }],
  ['has read nothing', false, { offset: 0 }],
  ['has started within delete.retention.ms', false, { startedAtMs: 81 }],
  ['has started delete.retention.ms ago', true, { startedAtMs: 80 }],
  ['reads a topic without compaction', false, { policy: 'delete' }],
] as [string, boolean, { offset?: number; nowMs?: number; startedAtMs?: number; policy?: string }][])
  test(`a reader ${expected ? 'can' : 'cannot'} miss tombstones if it ${reader}`, async () => {
    const times = { nowMs, startedAtMs, signal: new AbortController().signal };
    assert.equal(
      await canMissTombstones(kafkaWith(policy), { topic: 't', partition: 0, offset }, times),
      expected,
    );
  });
