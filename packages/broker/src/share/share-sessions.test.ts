import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { ShareSession, ShareSessions } from './share-sessions.ts';

const connectionOf = (principal: string) => ({
  principal,
  clientHost: '/host',
  connection: {},
  onClosed: () => () => {},
});
const connection = connectionOf('ada');
const at = (partition: number) => ({ topicId: 'jobs', partition });

test('adding or removing partitions of an ended session does not affect the partition limit', () => {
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

test('at the partition limit, evicts a much larger session', () => {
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

test('a connection that holds every session loses them to other clients, down to an equal share', () => {
  const sessions = new ShareSessions({ maxSessions: 10, maxPartitions: 10 }, () => {});
  const open = (client: typeof connection, group: string): number =>
    Array.from({ length: 20 }, (_, member) => sessions.create(group, `${member}`, client)).filter(
      (session) => session !== ErrorCode.SHARE_SESSION_LIMIT_REACHED,
    ).length;
  const eve = connectionOf('eve');
  assert.deepEqual([open(eve, 'a'), open(connectionOf('bob'), 'b'), open(eve, 'c')], [10, 5, 0]);
  assert.equal(sessions.size, 10);
});

test('a principal cannot take all partitions with many small sessions', () => {
  const sessions = new ShareSessions({ maxSessions: 100, maxPartitions: 10 }, () => {});
  const read = (principal: string, memberId: string): boolean =>
    sessions.add(sessions.create('group', memberId, connectionOf(principal)) as ShareSession, at(0));
  for (let member = 0; member < 10; member++) read('eve', `${member}`);
  assert.deepEqual([read('eve', 'more'), read('bob', 'first')], [false, true]);
});
