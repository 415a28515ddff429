import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { StreamsGroup, StreamsMember } from './streams-group.ts';
import { isDescriptionDue } from './topology-description.ts';

test('requests a missing topology description again after 30 seconds', () => {
  const group = { topology: { epoch: 0 }, descriptionRequestedAtMs: 0 } as StreamsGroup;
  const member = { topologyEpoch: 0 } as StreamsMember;
  assert.deepEqual(
    [29_999, 30_000].map((nowMs) => isDescriptionDue(group, member, 1, nowMs)),
    [false, true],
  );
});
