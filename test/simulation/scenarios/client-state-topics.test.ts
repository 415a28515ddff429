// Tests the creation of the topics in which services keep their state.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ensureStateTopic } from '@moldau/client/service';
import { simulate } from '../world.ts';

test('creates a state topic as compacted, and rejects an existing one that retention can delete', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    assert.equal(await ensureStateTopic(kafka, { topic: 'state', partitions: 2 }), 2);
    assert.equal(await ensureStateTopic(kafka, { topic: 'state', partitions: 5 }), 2);
    await kafka.admin.configs.alter({
      type: 'topic',
      name: 'state',
      set: { 'cleanup.policy': 'compact,delete' },
    });
    await assert.rejects(ensureStateTopic(kafka, { topic: 'state' }), { code: 'INVALID_CONFIG' });
  }));
