import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '@moldau/runtime/simulated';
import type { DecisionContext } from '../../runtime/coordinator-runtime.ts';
import { UndoLog } from '../../runtime/undo-log.ts';
import { DEFAULT_GROUP_COORDINATOR_CONFIG } from '../group-coordinator-config.ts';
import type { GroupDecision } from '../group-decision.ts';
import { GroupMetadataManager } from '../group-metadata-manager.ts';
import { decideConsumerHeartbeat, decideConsumerLeave } from './consumer-decisions.ts';
import { createHeartbeat } from '../../../../test-support/coordinator/group/heartbeat-fixture.ts';

const SESSION_MS = 45_000;

test('a leave does not cancel the pending expiry of another member', () => {
  const state = new GroupMetadataManager(DEFAULT_GROUP_COORDINATOR_CONFIG, new UndoLog());
  const contextAt = (monotonicMs: number): DecisionContext => ({
    nowMs: monotonicMs,
    monotonicMs,
    random: new SeededRandom(1),
    reply: 1,
  });
  const execute = ({ records, changes }: GroupDecision): void => {
    for (const record of records) state.apply(record, 0);
    for (const change of changes) state.applyChange(change);
  };
  const join = (memberId: string, ms: number): void =>
    execute(decideConsumerHeartbeat(state, contextAt(ms), 'g', createHeartbeat(memberId)));
  join('silent', 0);
  join('leaving', 10_000);
  const leaving = { memberId: 'leaving', memberEpoch: -1, groupInstanceId: undefined };
  execute(decideConsumerLeave(state, contextAt(SESSION_MS + 1), 'g', leaving));
  assert.equal(state.nextDeadline(), SESSION_MS);
  execute(state.expire(contextAt(SESSION_MS + 1)));
  assert.equal(state.consumerGroups.get('g')?.members.size, 0);
});
