// Tests session expiry when its records exceed one batch. Every expired member must be removed eventually,
// and one group must not block another.
import assert from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';
import { test } from 'node:test';
import { SeededRandom, SimulatedClock } from '@moldau/runtime/simulated';
import { CoordinatorRuntime } from '../runtime/coordinator-runtime.ts';
import { MemoryCoordinatorLog } from '../../../test-support/coordinator/memory-coordinator-log.ts';
import type { GroupChange } from './group-decision.ts';
import type { HeartbeatResult } from './group-error.ts';
import { decideConsumerHeartbeat } from './consumer/consumer-decisions.ts';
import { createHeartbeat } from '../../../test-support/coordinator/group/heartbeat-fixture.ts';
import { GroupCoordinatorFixture } from '../../../test-support/coordinator/group/group-coordinator-fixture.ts';
import { GroupMembers } from './classic/classic-group.ts';
import { DEFAULT_GROUP_COORDINATOR_CONFIG } from './group-coordinator-config.ts';
import { GroupMetadataManager } from './group-metadata-manager.ts';

const SESSION_MS = 45_000;

async function start(maxBatchBytes: number) {
  const clock = new SimulatedClock();
  const log = new MemoryCoordinatorLog();
  log.maxBatchBytes = maxBatchBytes;
  const errors: unknown[] = [];
  const shard = new CoordinatorRuntime<GroupChange, GroupMetadataManager>(
    {
      log,
      clock,
      random: new SeededRandom(1),
      maxPendingRequests: 10_000,
      retryDelayMs: 100,
      onError: (error) => errors.push(error),
    },
    (undo) => new GroupMetadataManager(DEFAULT_GROUP_COORDINATOR_CONFIG, undo),
  );
  await shard.load();
  const heartbeat = (groupId: string, memberId: string, memberEpoch = 0): Promise<HeartbeatResult> =>
    shard.request((state, context) =>
      decideConsumerHeartbeat(state, context, groupId, createHeartbeat(memberId, memberEpoch)),
    );
  const join = (groupId: string, members: number): void => {
    for (let member = 0; member < members; member++) void heartbeat(groupId, `m${member}`);
    log.flush();
  };
  const countMembers = (groupId: string) => shard.state.consumerGroups.get(groupId)?.members.size;
  return { clock, errors, log, heartbeat, join, countMembers };
}

test('removes thousands of expired members in several batches', async () => {
  const { clock, errors, join, countMembers } = await start(100_000);
  join('many', 1500);
  assert.equal(countMembers('many'), 1500);
  clock.advance(SESSION_MS + 1);
  await setImmediate();
  assert.equal(countMembers('many'), 0);
  assert.deepEqual(errors, []);
});

test('shortens the heartbeat interval so that members heartbeat just after another session expires', async () => {
  const { clock, log, heartbeat } = await start(100_000);
  void heartbeat('g', 'silent');
  const intervals: number[] = [];
  let memberEpoch = 0;
  for (let round = 0; round < 4; round++) {
    const response = heartbeat('g', 'other', memberEpoch);
    log.flush();
    const result = await response;
    assert.ok('memberEpoch' in result);
    ({ memberEpoch } = result);
    intervals.push(result.heartbeatIntervalMs);
    clock.advance(14_000);
  }
  // Skip the first interval, which is short after a join. The last heartbeat is 3 s before the expiry.
  const [, second, third, last = 0] = intervals;
  assert.deepEqual([second, third], [5_000, 5_000]);
  assert.ok(last >= 3_500 && last < 4_000, String(last));
});

test('a group whose records exceed the batch size does not block session expiry in other groups', async () => {
  const { clock, errors, join, countMembers } = await start(300_000);
  const long = 'x'.repeat(32_000);
  join(long, 5);
  clock.advance(1000);
  join('other', 2);
  clock.advance(SESSION_MS + 1);
  await setImmediate();
  assert.equal(countMembers('other'), 0);
  assert.deepEqual([countMembers(long), errors.length], [5, 1]);
  clock.advance(10_000);
  assert.equal(errors.length, 1, 'the failed group is not retried continuously');
  clock.advance(50_000);
  assert.equal(errors.length, 2, 'it is retried after a minute');
});

test('removes expired static members of a classic group in one pass', async (t) => {
  const fixture = await GroupCoordinatorFixture.start({ initialRebalanceDelayMs: 0 });
  for (let member = 0; member < 50; member++) void fixture.join({ groupInstanceId: `i${member}` });
  await fixture.advance(1);
  const steps = t.mock.method(GroupMembers.prototype, 'without');
  await fixture.advance(10_000);
  const described = fixture.coordinator.describeGroups(
    { groups: ['g'], includeAuthorizedOperations: false },
    fixture.client(5),
  );
  assert.equal((await fixture.flushAndAwait(described)).groups[0]?.groupState, 'Empty');
  assert.equal(steps.mock.callCount(), 0);
});

test('a classic group whose record cannot be encoded does not block rebalances of other groups', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  await fixture.flushAndAwait(fixture.join({ groupId: 'bad' }));
  void fixture.join({ groupId: 'bad', protocolType: 'x'.repeat(40_000) }, 3);
  await fixture.advance(30_000);
  let generationId = -1;
  void fixture.join({ groupId: 'other' }, 3).then((joined) => ({ generationId } = joined));
  await fixture.advance(fixture.config.initialRebalanceDelayMs);
  assert.deepEqual([generationId, fixture.errors.length], [1, 1]);
});
