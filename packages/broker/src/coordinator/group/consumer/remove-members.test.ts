import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import type { DecisionContext } from '../../coordinator-shard.ts';
import { UndoLog } from '../../undo-log.ts';
import { DEFAULT_GROUP_SETTINGS } from '../group-settings.ts';
import { GroupState, type GroupDecision } from '../group-state.ts';
import { decideConsumerHeartbeat, decideConsumerLeave } from './consumer-decisions.ts';
import { heartbeatOf } from './heartbeat-fixture.ts';

const SESSION_MS = 45_000;

test('a leave does not cancel the pending expiry of another member', () => {
  const state = new GroupState(DEFAULT_GROUP_SETTINGS, new UndoLog());
  const at = (monotonicMs: number): DecisionContext => ({
    nowMs: monotonicMs,
    monotonicMs,
    random: new SeededRandom(1),
    reply: 1,
  });
  const enact = ({ records, changes }: GroupDecision): void => {
    for (const record of records) state.apply(record, 0);
    for (const change of changes) state.applyChange(change);
  };
  const join = (memberId: string, ms: number): void =>
    enact(decideConsumerHeartbeat(state, at(ms), 'g', heartbeatOf(memberId)));
  join('silent', 0);
  join('leaving', 10_000);
  const leaving = { memberId: 'leaving', memberEpoch: -1, groupInstanceId: undefined };
  enact(decideConsumerLeave(state, at(SESSION_MS + 1), 'g', leaving));
  assert.equal(state.nextDeadline(), SESSION_MS);
  enact(state.expire(at(SESSION_MS + 1)));
  assert.equal(state.consumers.get('g')?.members.size, 0);
});
