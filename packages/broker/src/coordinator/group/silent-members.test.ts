// Tests session expiry when its records exceed one batch. Every expired member must be removed eventually,
// and one group must not block another.
import assert from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';
import { test } from 'node:test';
import { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { CoordinatorShard } from '../coordinator-shard.ts';
import { MemoryCoordinatorLog } from '../memory-coordinator-log.ts';
import type { HeartbeatAnswer } from './consumer/consumer-answer.ts';
import { decideConsumerHeartbeat } from './consumer/consumer-decisions.ts';
import { heartbeatOf } from './consumer/heartbeat-fixture.ts';
import { CoordinatorWorld } from './coordinator-world.ts';
import { GroupMembers } from './group-members.ts';
import { DEFAULT_GROUP_SETTINGS } from './group-settings.ts';
import { GroupState, type GroupChange } from './group-state.ts';

const SESSION_MS = 45_000;

async function start(maxBatchBytes: number) {
  const clock = new SimulatedClock();
  const log = new MemoryCoordinatorLog();
  log.maxBatchBytes = maxBatchBytes;
  const errors: unknown[] = [];
  const shard = new CoordinatorShard<GroupChange, GroupState>(
    {
      log,
      clock,
      random: new SeededRandom(1),
      maxPendingRequests: 10_000,
      retryDelayMs: 100,
      onError: (error) => errors.push(error),
    },
    (undo) => new GroupState(DEFAULT_GROUP_SETTINGS, undo),
  );
  await shard.load();
  const beat = (groupId: string, memberId: string, memberEpoch = 0): Promise<HeartbeatAnswer> =>
    shard.request((state, context) =>
      decideConsumerHeartbeat(state, context, groupId, heartbeatOf(memberId, memberEpoch)),
    );
  const join = (groupId: string, members: number): void => {
    for (let member = 0; member < members; member++) void beat(groupId, `m${member}`);
    log.settle();
  };
  const membersOf = (groupId: string) => shard.state.consumers.get(groupId)?.members.size;
  return { clock, errors, log, beat, join, membersOf };
}

test('removes thousands of expired members in several batches', async () => {
  const { clock, errors, join, membersOf } = await start(100_000);
  join('many', 1500);
  assert.equal(membersOf('many'), 1500);
  clock.advance(SESSION_MS + 1);
  await setImmediate();
  assert.equal(membersOf('many'), 0);
  assert.deepEqual(errors, []);
});

test('shortens the heartbeat interval so that members heartbeat just after another session expires', async () => {
  const { clock, log, beat } = await start(100_000);
  void beat('g', 'silent');
  const told: number[] = [];
  let memberEpoch = 0;
  for (let beats = 0; beats < 4; beats++) {
    const answer = beat('g', 'other', memberEpoch);
    log.settle();
    const heard = await answer;
    assert.ok('memberEpoch' in heard);
    ({ memberEpoch } = heard);
    told.push(heard.heartbeatIntervalMs);
    clock.advance(14_000);
  }
  // Skip the first interval, which is short after a join. The last heartbeat is 3 s before the expiry.
  const [, second, third, last = 0] = told;
  assert.deepEqual([second, third], [5_000, 5_000]);
  assert.ok(last >= 3_500 && last < 4_000, String(last));
});

test('a group whose records exceed the batch size does not block session expiry in other groups', async () => {
  const { clock, errors, join, membersOf } = await start(300_000);
  const long = 'x'.repeat(32_000);
  join(long, 5);
  clock.advance(1000);
  join('other', 2);
  clock.advance(SESSION_MS + 1);
  await setImmediate();
  assert.equal(membersOf('other'), 0);
  assert.deepEqual([membersOf(long), errors.length], [5, 1]);
  clock.advance(10_000);
  assert.equal(errors.length, 1, 'the failed group is not retried continuously');
});

test('removes expired static members of a classic group in one pass', async (t) => {
  const world = await CoordinatorWorld.start({ initialRebalanceDelayMs: 0 });
  for (let member = 0; member < 50; member++) void world.join({ groupInstanceId: `i${member}` });
  await world.advance(1);
  const steps = t.mock.method(GroupMembers.prototype, 'without');
  await world.advance(10_000);
  const described = world.coordinator.describeGroups(
    { groups: ['g'], includeAuthorizedOperations: false },
    world.client(5),
  );
  assert.equal((await world.durably(described)).groups[0]?.groupState, 'Empty');
  assert.equal(steps.mock.callCount(), 0);
});

test('a classic group whose record cannot be encoded does not block rebalances of other groups', async () => {
  const world = await CoordinatorWorld.start();
  await world.durably(world.join({ groupId: 'bad' }));
  void world.join({ groupId: 'bad', protocolType: 'x'.repeat(40_000) }, 3);
  await world.advance(30_000);
  let generationId = -1;
  void world.join({ groupId: 'other' }, 3).then((joined) => ({ generationId } = joined));
  await world.advance(world.settings.initialRebalanceDelayMs);
  assert.deepEqual([generationId, world.errors.length], [1, 1]);
});
