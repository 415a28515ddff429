// Classic group scenarios. They run against both Moldau and Apache Kafka, and the golden file holds the
// expected transcripts.
//
// They require SCENARIO_CONFIG and the topics `orders` and `payments`.
import type { GroupCoordinatorConfig } from '../../../src/coordinator/group/group-coordinator-config.ts';
import type { GroupTranscript } from './classic-transcript.ts';

/** Scenarios for transactional offset commits. */
const TRANSACTION_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'transactional offsets become visible when the transaction commits': async (t) => {
    await t.init('p');
    await t.addGroup('p');
    await t.commitInTransaction('p', 5);
    await t.fetch();
    await t.fetchOne('orders', true);
    await t.fetchOne('orders', false);
    await t.fetchOne('payments', true);
    await t.describe();
    await t.commitInTransaction('p', 6);
    await t.end('p', 'commit');
    await t.fetch();
    await t.addGroup('p');
    await t.commitInTransaction('p', 7);
    await t.fetch();
    await t.fetch(false);
    await t.fetchOne('orders', true);
    await t.fetchOne('orders', false);
    await t.end('p', 'abort');
    await t.fetch();
    await t.fetchOne('orders', true);
  },
  'the later commit in the log wins': async (t) => {
    await t.init('p');
    await t.init('q');
    await t.addGroup('p');
    await t.addGroup('q');
    await t.commitInTransaction('p', 5);
    await t.commit(undefined, 6);
    await t.fetchOne('orders', false);
    await t.end('p', 'commit');
    await t.fetch();
    await t.commitInTransaction('q', 7);
    await t.addGroup('p');
    await t.commitInTransaction('p', 8);
    await t.end('p', 'commit');
    await t.fetchOne('orders', true);
    await t.fetchOne('orders', false);
    await t.end('q', 'commit');
    await t.fetch();
  },
  'transactional commits are validated against the membership': async (t) => {
    await t.init('p');
    await t.addGroup('p');
    await t.commitInTransaction('p', 1, {
      member: 'a',
      memberOptions: { generation: 3, memberId: 'made-up' },
    });
    await t.join('a');
    await t.join('a');
    await t.advance(700);
    await t.commitInTransaction('p', 2, { member: 'a' });
    await t.sync('a', { a: 'p0' });
    await t.commitInTransaction('p', 3, { member: 'a' });
    await t.commitInTransaction('p', 4, { member: 'a', memberOptions: { generation: 0 } });
    await t.commitInTransaction('p', 4, { member: 'a', memberOptions: { memberId: 'made-up' } });
    await t.commitInTransaction('p', 4, { member: 'a', memberOptions: { instance: 'made-up' } });
    await t.commitInTransaction('p', 4, { member: 'a', metadata: 'x'.repeat(4_097) });
    await t.commitInTransaction('p', 4, { topic: 'no-such-topic' });
    await t.commitInTransaction('p', 5);
    await t.commitInTransaction('p', 6, { version: 0 });
    await t.end('p', 'commit');
    await t.fetch();
  },
  'commits outside an open transaction are rejected': async (t) => {
    await t.commitInTransaction('p', 1);
    await t.init('p');
    await t.commitInTransaction('p', 2);
    await t.commitInTransaction('p', 2, { version: 3 });
    await t.addGroup('p');
    await t.commitInTransaction('p', 3, { producerEpoch: 7 });
    await t.commitInTransaction('p', 3, { producerId: 123_456_789 });
    await t.commitInTransaction('p', 3, { transactionalId: 'made-up' });
    await t.commitInTransaction('p', 4);
    await t.commitInTransaction('p', 4, { producerEpoch: 7 });
    await t.commitInTransaction('p', 4, { transactionalId: 'made-up' });
    await t.init('p');
    await t.fetch();
    await t.commitInTransaction('p', 5, { producerEpoch: 0 });
    await t.fetchOne('orders', true);
  },
  'TxnOffsetCommit v5 adds the group to the transaction implicitly': async (t) => {
    await t.init('p');
    await t.commitInTransaction('p', 1, { version: 5 });
    await t.fetchOne('orders', true);
    await t.end('p', 'commit');
    await t.fetch();
  },
  'deleting offsets or the group also deletes pending offsets': async (t) => {
    await t.init('p');
    await t.addGroup('p');
    await t.commitInTransaction('p', 1);
    await t.commitInTransaction('p', 2, { topic: 'payments' });
    await t.deleteOffsets('orders');
    await t.fetchOne('orders', true);
    await t.fetchOne('payments', true);
    await t.end('p', 'commit');
    await t.fetch();
    await t.addGroup('p');
    await t.commitInTransaction('p', 3);
    await t.deleteGroup();
    await t.describe();
    await t.fetchOne('orders', true);
    await t.commitInTransaction('p', 4, { topic: 'payments' });
    await t.describe();
    await t.end('p', 'commit');
    await t.fetch();
  },
};

export const SCENARIO_CONFIG: Partial<GroupCoordinatorConfig> = {
  initialRebalanceDelayMs: 300,
  minSessionTimeoutMs: 500,
  maxSessionTimeoutMs: 60_000,
  maxGroupSize: 3,
};

export type Scenario = (t: GroupTranscript) => Promise<void>;

async function joinTwice(
  t: GroupTranscript,
  name: string,
  options: Parameters<GroupTranscript['join']>[1] = {},
): Promise<void> {
  await t.join(name, options);
  await t.join(name, options);
}

/** Brings members a (the leader) and b to generation 1. */
async function formTwoMemberGroup(
  t: GroupTranscript,
  options: Parameters<GroupTranscript['join']>[1] = {},
): Promise<void> {
  await joinTwice(t, 'a', options);
  await joinTwice(t, 'b', options);
  await t.advance(700);
  await t.sync('b');
  await t.sync('a', { a: 'p0', b: 'p1' });
}

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'two members join, sync, heartbeat and leave': async (t) => {
    await formTwoMemberGroup(t, { protocols: ['range:orders', 'roundrobin:orders'] });
    await t.heartbeat('a');
    await t.heartbeat('b');
    await t.describe();
    await t.list();
    await t.leave('b');
    await t.heartbeat('a');
    await t.join('a', { protocols: ['range:orders', 'roundrobin:orders'] });
    await t.sync('a', { a: 'p0 p1' });
    await t.leave('a');
    await t.describe();
    await t.heartbeat('a');
    await t.leave('a');
    await t.join('a');
  },
  'invalid requests are rejected': async (t) => {
    await t.join('a', { memberId: 'made-up' });
    await t.join('a', { session: 100 });
    await t.join('a', { session: 100_000 });
    await t.join('a', { protocols: [] });
    await t.join('a', { type: '' });
    await t.heartbeat('a', { memberId: 'made-up', generation: 1 });
    await t.sync('a', {}, { memberId: 'made-up', generation: 1 });
    await t.leave('a');
    await formTwoMemberGroup(t);
    await t.join('c', { protocols: ['sticky'] });
    await t.join('c', { type: 'connect' });
    await t.join('a', { protocols: ['sticky'] });
    await t.heartbeat('a', { generation: 7 });
    await t.heartbeat('a', { memberId: 'made-up' });
    await t.heartbeat('a', { instance: 'made-up' });
    await t.sync('a', {}, { generation: 0 });
    await t.sync('a', {}, { protocol: 'roundrobin' });
    await t.sync('a', {}, { memberId: 'made-up' });
    await t.sync('b');
  },
  'clients before JoinGroup v4 join without MEMBER_ID_REQUIRED': async (t) => {
    await t.join('a', { version: 3 });
    await t.join('b', { version: 0 });
    await t.advance(700);
    await t.sync('a', { a: 'p0' });
    await t.sync('b');
  },
  'a rejoin triggers a rebalance if it comes from the leader or changes metadata': async (t) => {
    await formTwoMemberGroup(t);
    // A follower with unchanged metadata gets the current generation. Changed metadata triggers a rebalance.
    await t.join('b');
    await t.heartbeat('a');
    await t.join('b', { protocols: ['range:orders,payments'] });
    await t.heartbeat('a');
    await t.join('a');
    await t.join('b', { protocols: ['range:orders,payments'] });
    await t.sync('b');
    // The leader triggers a rebalance even with unchanged metadata. Pending SyncGroup requests then fail.
    await t.sync('a', { a: 'p0', b: 'p1' });
    await t.join('a');
    await t.heartbeat('b');
    await t.join('b', { protocols: ['range:orders,payments'] });
    await t.sync('b');
    await t.join('a', { protocols: ['range:orders,refunds'] });
    await t.sync('b');
    await t.join('b', { protocols: ['range:orders,payments'] });
  },
  'members that do not rejoin within the rebalance timeout are removed': async (t) => {
    await formTwoMemberGroup(t, { rebalance: 1_000 });
    await joinTwice(t, 'c', { rebalance: 1_000 });
    await t.heartbeat('b');
    await t.join('a', { rebalance: 1_000 });
    await t.advance(1_300);
    await t.heartbeat('b');
    await t.sync('a', { a: 'p0', c: 'p1' });
    await t.sync('c');
  },
  'a member that misses its heartbeats is removed': async (t) => {
    await formTwoMemberGroup(t, { session: 800 });
    await t.advance(500);
    await t.heartbeat('a');
    await t.advance(500);
    await t.heartbeat('a');
    await t.join('a', { session: 800 });
    await t.sync('a', { a: 'p0' });
    await t.commit('a', 5);
    await t.advance(1_200);
    await t.describe();
    await t.fetch();
  },
  'an unused member ID delays the rebalance until its session expires': async (t) => {
    await formTwoMemberGroup(t, { rebalance: 5_000 });
    await t.join('c', { session: 900 });
    await t.heartbeat('a');
    await t.join('a', { rebalance: 5_000 });
    await t.join('b', { protocols: ['range:payments'], rebalance: 5_000 });
    await t.advance(1_300);
    await t.sync('b');
  },
  'members that do not sync within the rebalance timeout are removed': async (t) => {
    await formTwoMemberGroup(t, { rebalance: 1_000 });
    await t.join('a', { rebalance: 1_000 });
    await t.join('b', { rebalance: 1_000 });
    await t.sync('a', { a: 'p0', b: 'p1' });
    await t.advance(1_300);
    await t.heartbeat('a');
    await t.heartbeat('b');
  },
  'a leader that does not sync is replaced': async (t) => {
    await formTwoMemberGroup(t, { rebalance: 1_000 });
    await t.join('a', { rebalance: 1_000 });
    await t.join('b', { rebalance: 1_000 });
    await t.sync('b');
    await t.advance(1_300);
    await t.join('b', { rebalance: 1_000 });
    await t.heartbeat('a');
  },
  'a full group rejects new members': async (t) => {
    await joinTwice(t, 'a');
    await joinTwice(t, 'b');
    await joinTwice(t, 'c');
    await t.join('d');
    await t.advance(900);
    await t.join('d');
    await t.join('d', { version: 3 });
    await t.sync('a', { a: 'p0' });
    await t.join('d', { version: 3 });
    await t.join('a');
  },
  'the initial delay is extended while members keep joining': async (t) => {
    await t.join('a', { rebalance: 1_000, version: 3 });
    await t.advance(100);
    await t.join('b', { rebalance: 1_000, version: 3 });
    await t.advance(200);
    await t.join('c', { rebalance: 1_000, version: 3 });
    await t.advance(700);
  },
  'the protocol with the most votes is selected': async (t) => {
    await joinTwice(t, 'a', { protocols: ['range', 'roundrobin', 'sticky'] });
    await joinTwice(t, 'b', { protocols: ['roundrobin', 'range'] });
    await joinTwice(t, 'c', { protocols: ['roundrobin', 'range'] });
    await t.advance(1_000);
  },
  'a restarted static member fences its old member ID': async (t) => {
    await t.join('a', { instance: 'i1' });
    await t.join('b', { instance: 'i2' });
    await t.advance(700);
    await t.sync('a', { a: 'p0', b: 'p1' }, { instance: 'i1' });
    await t.sync('b', {}, { instance: 'i2' });
    const before = t.getMemberId('b');
    await t.join('b', { instance: 'i2', memberId: '' });
    await t.heartbeat('b', { instance: 'i2' });
    await t.heartbeat('b', { instance: 'i2', memberId: before });
    await t.heartbeat('b', { memberId: before });
    await t.commit('b', 1, { instance: 'i2', memberId: before });
    await t.join('b', { instance: 'i2', memberId: before });
    await t.sync('b', {}, { instance: 'i2', memberId: before });
    await t.sync('b', {}, { instance: 'i2' });
    await t.heartbeat('a', { instance: 'i1' });
    await t.describe();
  },
  'a restarted static leader rejoins': async (t) => {
    await t.join('a', { instance: 'i1' });
    await t.join('b', { instance: 'i2' });
    await t.advance(700);
    await t.sync('a', { a: 'p0', b: 'p1' }, { instance: 'i1' });
    await t.join('a', { instance: 'i1', memberId: '' });
    await t.sync('a', {}, { instance: 'i1' });
    await t.join('a', { instance: 'i1', memberId: '', version: 8 });
    await t.sync('a', {}, { instance: 'i1' });
    await t.join('a', { instance: 'i1', memberId: '', protocols: ['range:payments'] });
    await t.join('b', { instance: 'i2', memberId: '', protocols: ['sticky', 'range'] });
  },
  'a static member restarts during a rebalance': async (t) => {
    await t.join('a', { instance: 'i1' });
    await t.join('b', { instance: 'i2' });
    await t.join('b', { instance: 'i2', memberId: '' });
    await t.advance(700);
    await t.sync('b', {}, { instance: 'i2' });
    await t.join('b', { instance: 'i2', memberId: '' });
    await t.join('a', { instance: 'i1' });
    await t.sync('a', { a: 'p0', b: 'p1' }, { instance: 'i1' });
    await t.sync('b', {}, { instance: 'i2' });
  },
  'static members survive a rebalance timeout but not a session timeout': async (t) => {
    await t.join('a', { instance: 'i1', session: 1_500, rebalance: 700 });
    await t.join('b', { instance: 'i2', session: 1_500, rebalance: 700 });
    await t.advance(900);
    await t.sync('a', { a: 'p0', b: 'p1' }, { instance: 'i1' });
    await t.sync('b', {}, { instance: 'i2' });
    await t.join('a', { instance: 'i1', session: 1_500, rebalance: 700 });
    await t.advance(900);
    await t.sync('a', { a: 'p0' }, { instance: 'i1' });
    await t.advance(800);
    await t.heartbeat('a', { instance: 'i1' });
  },
  'an administrator removes members': async (t) => {
    await t.join('a', { instance: 'i1' });
    await joinTwice(t, 'b');
    await t.advance(700);
    await t.leave('=i1', '=i9', 'b', 'nobody');
    await t.describe();
    await t.join('c');
    await t.leave('c');
    await t.join('c');
  },
  'members leave during a rebalance': async (t) => {
    await formTwoMemberGroup(t);
    await joinTwice(t, 'c');
    await t.leave('b');
    await t.join('a');
    await t.leave('c');
    await t.heartbeat('a');
  },
  'offset commits are validated against the membership': async (t) => {
    await t.commit('a', 1, { generation: 3, memberId: 'made-up' });
    await t.commit('a', 1, { generation: 3, memberId: 'made-up', version: 8 });
    await formTwoMemberGroup(t);
    await t.commit('a', 2);
    await t.commit('a', 3, { metadata: 'x'.repeat(4_096) });
    await t.commit('a', 4, { metadata: 'x'.repeat(4_097) });
    await t.commit('a', 5, { generation: 0 });
    await t.commit('a', 6, { memberId: 'made-up' });
    await t.commit('a', 6, { instance: 'made-up' });
    await t.commit(undefined, 7);
    await t.commit('a', 7, { topic: 'no-such-topic' });
    await t.fetch();
    await t.join('a');
    await t.commit('b', 8);
    await t.join('b');
    await t.commit('b', 9);
    await t.sync('a');
    await t.deleteOffsets('orders');
    await t.deleteOffsets('payments');
    await t.deleteGroup();
    await t.fetch();
  },
  'a group with offsets but no members': async (t) => {
    await t.fetch();
    await t.describe();
    await t.describe(5);
    await t.deleteGroup();
    await t.deleteOffsets('orders');
    await t.commit(undefined, 1);
    await t.commit(undefined, 2, { topic: 'payments' });
    await t.fetch();
    await t.describe();
    await t.list(['empty'], ['Classic']);
    await t.list([' Stable ']);
    await t.list([], ['consumer']);
    await t.list([], ['made-up']);
    await t.deleteOffsets('orders');
    await t.fetch();
    await t.join('a');
    await t.commit(undefined, 3);
    await t.join('a');
    await t.commit(undefined, 4);
    await t.advance(700);
    await t.sync('a', { a: 'p0' });
    await t.deleteGroup();
    await t.leave('a');
    await t.deleteGroup();
    await t.fetch();
    await t.describe();
  },
  ...TRANSACTION_SCENARIOS,
};
