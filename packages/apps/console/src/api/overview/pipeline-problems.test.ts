import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GroupActivity } from '../../activity/activity-contract.ts';
import { withTotals } from '../../activity/activity-source.ts';
import type { ConnectorSummary } from '../connectors/connector-contract.ts';
import { connectorState } from '../connectors/connector-state.ts';
import { listPipelineProblems } from './pipeline-problems.ts';

const LAG = { lag: 50, lagSeconds: 200, recordsPerSecond: 0, stalledSeconds: 0, neverCommitted: false };
const group = (name: string, changes: Partial<GroupActivity>): GroupActivity => ({
  ...withTotals({ name, type: 'share', state: 'Stable', members: 1, topics: [{ name: 'jobs', ...LAG }] }),
  ...changes,
});
const RUNNING = { state: 'RUNNING' };

test('reports stalled groups that have members, and sinks that have never committed', () => {
  const groups = [
    group('packers', { stalledSeconds: 180 }),
    group('stopped', { stalledSeconds: 180, members: 0 }),
    group('slow', {}),
    group('cache-loader', { neverCommitted: true }),
    group('connect-new', { neverCommitted: true, lagSeconds: 5 }),
    group('connect-stuck', { neverCommitted: true, type: 'classic' }),
  ];
  assert.deepEqual(
    listPipelineProblems(groups, undefined).map(({ message }) => message),
    [
      'Queue packers has workers, but has made no progress for 3 minutes. Records waiting: 50.',
      'Group connect-stuck has members, but has never committed an offset. Records waiting: 50.',
    ],
  );
});

test("derives a connector's state from its tasks, and then from its group", () => {
  const uncommitted = group('connect-a', { neverCommitted: true });
  assert.deepEqual(
    [
      connectorState(RUNNING, [RUNNING], group('connect-a', {})),
      connectorState(RUNNING, [RUNNING], uncommitted),
      connectorState(RUNNING, [RUNNING], group('connect-a', { stalledSeconds: 120 })),
      connectorState({ state: 'PAUSED' }, [{ state: 'PAUSED' }], uncommitted),
      connectorState(RUNNING, [RUNNING, { ...RUNNING, condition: 'stalled' }], uncommitted),
      connectorState(RUNNING, [{ ...RUNNING, condition: 'stalled' }, { state: 'FAILED' }], undefined),
    ],
    ['RUNNING', 'NEVER_COMMITTED', 'NOT_COMMITTING', 'PAUSED', 'STALLED', 'FAILED'],
  );
});

test('reports a sink once, limits the list, and reports a worker that fails', () => {
  const groups = Array.from({ length: 8 }, (_, n) => group(`connect-${n}`, { stalledSeconds: 120 }));
  const sinks = groups.map(
    ({ name }) => ({ name, state: 'STALLED', group: name, lag: 50 }) as ConnectorSummary,
  );
  const problems = listPipelineProblems(groups, sinks);
  assert.deepEqual([problems.length, problems.at(-1)!.message], [6, 'More connectors with a problem: 3.']);
  assert.equal(listPipelineProblems([], new Error('It is unreachable.'))[0]!.id, 'connect_worker');
});

test('reports the warning of a PostgreSQL source, such as a slot without a limit', () => {
  const sources = [
    { name: 'unlimited', plugin: 'postgres-source', hasWarning: true },
    { name: 'healthy', plugin: 'postgres-source', hasWarning: false },
    { name: 'clicks', plugin: 'http', hasWarning: true },
  ].map((source) => ({ ...source, ...RUNNING, type: 'source' }) as ConnectorSummary);
  assert.deepEqual(
    listPipelineProblems([], sources).map(({ id, values }) => [id, values]),
    [['source_warning', ['unlimited']]],
  );
});
