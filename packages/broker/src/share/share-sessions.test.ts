import assert from 'node:assert/strict';
import test from 'node:test';
import { ShareSession, ShareSessions } from './share-sessions.ts';

const connection = { onClosed: () => () => {} };
const at = (partition: number) => ({ topicId: 'jobs', partition });

test('a session that ends while its partitions are added or forgotten takes and gives no room for them', () => {
  const sessions = new ShareSessions({ maxSessions: 10, maxPartitions: 1 }, () => {});
  const begin = (memberId: string): ShareSession => {
    const session = sessions.create('group', memberId, connection);
    assert(session instanceof ShareSession);
    return session;
  };
  const ended = begin('a');
  assert.equal(sessions.add(ended, at(0)), true);
  sessions.end(ended);
  sessions.forget(ended, at(0));
  sessions.add(ended, at(1));
  const next = begin('b');
  assert.deepEqual([sessions.add(next, at(0)), sessions.add(next, at(1))], [true, false]);
});

test('where partitions are too many, a much larger session gives way', () => {
  const ended: string[] = [];
  const sessions = new ShareSessions({ maxSessions: 10, maxPartitions: 10 }, ({ memberId }) =>
    ended.push(memberId),
  );
  const [greedy, modest] = ['greedy', 'modest'].map(
    (id) => sessions.create('group', id, connection) as ShareSession,
  );
  for (let partition = 0; partition < 10; partition++) sessions.add(greedy!, at(partition));
  assert.deepEqual([sessions.add(greedy!, at(10)), sessions.add(modest!, at(0))], [false, true]);
  assert.deepEqual(ended, ['greedy']);
});
