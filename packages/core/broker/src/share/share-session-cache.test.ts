import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { ShareSession, ShareSessionCache } from './share-session-cache.ts';

const createConnection = (principal: string) => ({
  principal,
  clientHost: '/host',
  connection: {},
  onClosed: () => () => {},
});
const connection = createConnection('ada');
const jobsPartition = (partition: number) => ({ topicId: 'jobs', partition });

test('adding or removing partitions of an ended session does not affect the partition limit', () => {
  const sessions = new ShareSessionCache({ maxSessions: 10, maxPartitions: 1 }, () => {});
  const createSession = (memberId: string): ShareSession => {
    const session = sessions.create('group', memberId, connection);
    assert(session instanceof ShareSession);
    return session;
  };
  const ended = createSession('a');
  assert.equal(sessions.add(ended, jobsPartition(0)), true);
  sessions.end(ended);
  sessions.removePartition(ended, jobsPartition(0));
  sessions.add(ended, jobsPartition(1));
  const next = createSession('b');
  assert.deepEqual(
    [sessions.add(next, jobsPartition(0)), sessions.add(next, jobsPartition(1))],
    [true, false],
  );
});

test('at the partition limit, evicts a much larger session', () => {
  const ended: string[] = [];
  const sessions = new ShareSessionCache({ maxSessions: 10, maxPartitions: 10 }, ({ memberId }) =>
    ended.push(memberId),
  );
  const [greedy, modest] = ['greedy', 'modest'].map(
    (id) => sessions.create('group', id, connection) as ShareSession,
  );
  for (let partition = 0; partition < 10; partition++) sessions.add(greedy!, jobsPartition(partition));
  assert.deepEqual(
    [sessions.add(greedy!, jobsPartition(10)), sessions.add(modest!, jobsPartition(0))],
    [false, true],
  );
  assert.deepEqual(ended, ['greedy']);
});

test('a connection that holds every session loses them to other clients, down to an equal share', () => {
  const sessions = new ShareSessionCache({ maxSessions: 10, maxPartitions: 10 }, () => {});
  const open = (client: typeof connection, group: string): number =>
    Array.from({ length: 20 }, (_, member) => sessions.create(group, `${member}`, client)).filter(
      (session) => session !== ErrorCode.SHARE_SESSION_LIMIT_REACHED,
    ).length;
  const eve = createConnection('eve');
  assert.deepEqual([open(eve, 'a'), open(createConnection('bob'), 'b'), open(eve, 'c')], [10, 5, 0]);
  assert.equal(sessions.size, 10);
});

test('a principal cannot take all partitions with many small sessions', () => {
  const sessions = new ShareSessionCache({ maxSessions: 100, maxPartitions: 10 }, () => {});
  const read = (principal: string, memberId: string): boolean =>
    sessions.add(
      sessions.create('group', memberId, createConnection(principal)) as ShareSession,
      jobsPartition(0),
    );
  for (let member = 0; member < 10; member++) read('eve', `${member}`);
  assert.deepEqual([read('eve', 'more'), read('bob', 'first')], [false, true]);
});

test('the session epoch continues at 1 after 2^31 - 1', () => {
  const sessions = new ShareSessionCache({ maxSessions: 10, maxPartitions: 1 }, () => {});
  const session = sessions.create('group', 'a', connection);
  assert(session instanceof ShareSession);
  session.epoch = 2 ** 31 - 1;
  assert.equal(sessions.advance('group', 'a', 2 ** 31 - 1), session);
  assert.equal(sessions.advance('group', 'a', 1), session);
});
