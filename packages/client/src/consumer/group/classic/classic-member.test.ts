// Transcript tests of ClassicMember. Each test feeds inputs and checks every effect.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import {
  newJoinGroupResponse,
  newJoinGroupResponseMember,
  type JoinGroupResponse,
} from '@moldau/protocol/generated/join-group.ts';
import { newSyncGroupResponse } from '@moldau/protocol/generated/sync-group.ts';

import { clientError } from '../../../errors/kafka-error.ts';
import type { TopicPartition } from '../../../record.ts';
import type { GroupOptions } from '../../membership.ts';
import { assignmentBytes, assignmentOf, subscriptionBytes, subscriptionOf } from '../subscription-bytes.ts';
import type { ClassicEffect, ClassicInput } from './classic-events.ts';
import { ClassicMember } from './classic-member.ts';

const OPTIONS: GroupOptions = {
  groupId: 'g',
  protocol: 'classic',
  assignors: ['cooperative-sticky'],
  sessionTimeout: 10_000,
  heartbeatInterval: 3_000,
  rebalanceTimeout: 60_000,
};

const at = (...partitions: number[]): TopicPartition[] =>
  partitions.map((partition) => ({ topic: 'apples', partition }));

/** The encoded subscription of a member that subscribes to `apples`. */
const APPLES = subscriptionBytes({
  topics: ['apples'],
  owned: [],
  generation: -1,
  userData: null,
  rack: null,
});

class Story {
  lines: string[] = [];
  readonly member: ClassicMember;
  readonly assignor: string;
  now = 1000;
  attempt = 0;
  #heartbeat: Extract<ClassicEffect, { type: 'heartbeat' }> | undefined;

  constructor(options: Partial<GroupOptions> = {}) {
    this.member = new ClassicMember({ ...OPTIONS, ...options }, () => 100);
    const [assignor = 'cooperative-sticky'] = options.assignors ?? [];
    this.assignor = typeof assignor === 'string' ? assignor : assignor.name;
  }

  in(input: ClassicInput): this {
    for (const effect of this.member.handle(input, this.now)) {
      const text = this.#text(effect);
      if (text !== '') this.lines.push(`${this.now} ${text}`);
    }
    return this;
  }

  tick(): this {
    this.now = Math.max(this.now, this.member.due);
    return this.in({ type: 'tick' });
  }

  joined(response: Partial<JoinGroupResponse>): this {
    return this.in({
      type: 'joined',
      attempt: this.attempt,
      sentAt: this.now,
      response: newJoinGroupResponse({
        memberId: 'm',
        leader: 'other',
        protocolName: this.assignor,
        ...response,
      }),
    });
  }

  synced(partitions: readonly TopicPartition[], errorCode = 0): this {
    const response = newSyncGroupResponse({
      errorCode,
      protocolName: this.assignor,
      assignment: assignmentBytes(partitions),
    });
    return this.in({ type: 'synced', attempt: this.attempt, sentAt: this.now, response });
  }

  alive(errorCode = 0): this {
    const { request } = this.#heartbeat!;
    return this.in({ type: 'heartbeat response', request, sentAt: this.now, errorCode });
  }

  /** Returns the transcript lines since the last call. */
  told(): string[] {
    const { lines } = this;
    this.lines = [];
    return lines;
  }

  #text(effect: ClassicEffect): string {
    const list = (partitions: readonly TopicPartition[]): string =>
      partitions.map(({ topic, partition }) => `${topic}-${partition}`).join(' ');
    switch (effect.type) {
      case 'join': {
        this.attempt = effect.attempt;
        const { memberId, protocols, reason } = effect.request;
        const { owned, generation } = subscriptionOf('', null, protocols[0]!.metadata);
        return `-> Join '${memberId}' has [${list(owned)}] of ${generation}: ${reason}`;
      }
      case 'sync': {
        this.attempt = effect.attempt;
        const { generationId, assignments } = effect.request;
        const shares = assignments.map(
          ({ memberId, assignment }) => ` ${memberId}=[${list(assignmentOf(assignment)!)}]`,
        );
        return `-> Sync ${generationId}${shares.join('')}`;
      }
      case 'heartbeat':
        this.#heartbeat = effect;
        return `-> Heartbeat ${effect.request.generationId}`;
      case 'leave':
        return `-> Leave ${effect.memberId}: ${effect.reason}`;
      case 'find topics':
        return `find ${effect.topics.join(',')}`;
      case 'watch topics':
        return effect.topics.length === 0 ? '' : `watch ${effect.topics.join(',')}`;
      case 'assigned':
      case 'lost':
        return `${effect.type} ${list(effect.partitions)}`;
      case 'revoke':
        return `revoke#${effect.revocation} until ${effect.deadline} ${list(effect.partitions)}`;
      case 'state':
        return `is ${effect.state.state}${effect.state.state === 'failed' ? ` ${effect.state.error.code}` : ''}`;
      default:
        return effect.type;
    }
  }
}

const running = (options: Partial<GroupOptions> = {}): Story => {
  const story = new Story(options).in({ type: 'start', topics: ['apples'] });
  story.joined({ generationId: 1 }).tick().synced(at(0, 1)).alive();
  story.told();
  return story;
};

test('rejoins with the assigned member id and applies the assignment after the sync and heartbeat responses', () => {
  const story = new Story().in({ type: 'start', topics: ['apples'] });
  story.joined({ errorCode: ErrorCode.MEMBER_ID_REQUIRED, memberId: 'm' });
  story.joined({ generationId: 1 }).synced(at(0, 1)).tick().alive();
  assert.deepEqual(story.told(), [
    '1000 -> Join \'\' has [] of -1: the consumer is starting',
    '1000 -> Join \'m\' has [] of -1: the coordinator assigned a member id',
    '1000 -> Sync 1',
    '1000 -> Heartbeat 1',
    '1000 assigned apples-0 apples-1',
    '1000 is running',
  ]);
});

test('ignores unsubscribed partitions from a KafkaJS leader, and otherwise rejoins', () => {
  const assigned = [...at(0), { topic: 'pears', partition: 0 }];
  const taken = (assignor: 'range' | 'RoundRobinAssigner'): string | undefined => {
    const story = new Story({ assignors: [assignor] }).in({ type: 'start', topics: ['apples'] });
    const lines = story.joined({ generationId: 1 }).synced(assigned).tick().alive().tick().told();
    return lines.findLast((line) => / assigned | Join /.test(line));
  };
  assert.equal(taken('RoundRobinAssigner'), '1000 assigned apples-0');
  assert.equal(
    taken('range'),
    "1100 -> Join 'm' has [] of 1: the assignment does not match the subscription",
  );
});

test('cooperative: keeps its partitions while joining, then revokes the moved ones and rejoins', () => {
  const story = running();
  story.tick().alive(ErrorCode.REBALANCE_IN_PROGRESS);
  story.joined({ generationId: 2 }).tick().alive().synced(at(1, 5));
  assert.deepEqual(story.told(), [
    '4000 -> Heartbeat 1',
    "4000 -> Join 'm' has [apples-0 apples-1] of 1: the group is rebalancing",
    '4000 is rebalancing',
    '4000 -> Sync 2',
    '4000 -> Heartbeat 2',
    '4000 assigned apples-5',
    '4000 revoke#4 until 64000 apples-0',
  ]);
  story.now = 5000;
  assert.deepEqual(story.in({ type: 'revoked', revocation: 4 }).told(), [
    '5000 -> Join \'m\' has [apples-1 apples-5] of 2: partitions were revoked',
  ]);
});

test('eager: revokes everything before joining and keeps sending heartbeats', () => {
  const story = running({ assignors: ['range'] });
  story.tick().alive(ErrorCode.REBALANCE_IN_PROGRESS).tick().alive(ErrorCode.REBALANCE_IN_PROGRESS);
  story.in({ type: 'revoked', revocation: 3 });
  assert.deepEqual(story.told(), [
    '4000 -> Heartbeat 1',
    // The deadline is measured from the last heartbeat that saw no rebalance.
    '4000 revoke#3 until 61000 apples-0 apples-1',
    '4000 is rebalancing',
    '7000 -> Heartbeat 1',
    "7000 -> Join 'm' has [] of 1: the group is rebalancing",
  ]);
});

test('leaves the group and fails when its custom assignor throws', () => {
  const story = new Story({ assignors: [{ name: 'by weight', assign: () => new Map() }] });
  story.in({ type: 'start', topics: ['apples'] });
  const member = newJoinGroupResponseMember({ memberId: 'm', metadata: APPLES });
  story.joined({ generationId: 1, leader: 'm', members: [member] }).told();
  story.in({ type: 'failed', attempt: story.attempt, error: clientError('INVALID_ARGUMENT', 'no weights') });
  assert.deepEqual(story.told(), [
    '1000 -> Leave m: the consumer is being closed',
    '1000 is failed INVALID_ARGUMENT',
  ]);
});

test('sends heartbeats during a pending JoinGroup and resends it at growing intervals', () => {
  const story = running();
  story.tick().alive(ErrorCode.REBALANCE_IN_PROGRESS).told();
  while (story.now < 40_000) {
    story.tick();
    if (story.now % 3000 === 1000) story.alive(ErrorCode.REBALANCE_IN_PROGRESS);
  }
  const told = story.told();
  assert.equal(told.filter((line) => line.endsWith('Heartbeat 1')).length, 12);
  const join = "-> Join 'm' has [apples-0 apples-1] of 1: the group is rebalancing";
  assert.deepEqual(
    told.filter((line) => !line.includes('Heartbeat')),
    [`8000 ${join}`, `16000 ${join}`, `32000 ${join}`],
  );
});

test('waits one second for the JoinGroup response after ILLEGAL_GENERATION, then loses its partitions', () => {
  const story = running();
  story.tick().alive(ErrorCode.REBALANCE_IN_PROGRESS).told();
  story.alive(ErrorCode.ILLEGAL_GENERATION).tick();
  assert.deepEqual(story.told(), [
    '5000 lost apples-0 apples-1',
    '5000 -> Join \'m\' has [] of -1: the JoinGroup response was lost',
  ]);
  const intime = running();
  intime.tick().alive(ErrorCode.REBALANCE_IN_PROGRESS).told();
  intime.alive(ErrorCode.ILLEGAL_GENERATION).joined({ generationId: 2 }).tick().alive().synced(at(0, 1));
  assert.deepEqual(intime.told(), ['4000 -> Sync 2', '4000 -> Heartbeat 2', '4000 is running']);
});

test('loses its partitions when it has skipped a generation', () => {
  const story = running();
  story.tick().alive(ErrorCode.REBALANCE_IN_PROGRESS).told();
  story.joined({ generationId: 3 });
  assert.deepEqual(story.told(), ['4000 lost apples-0 apples-1', '4000 -> Sync 3']);
});

test('loses its partitions if JoinGroup exceeds the rebalance timeout, despite heartbeats', () => {
  const story = running({ rebalanceTimeout: 20_000 });
  while (story.now < 21_000) {
    story.tick();
    if (story.now % 3000 === 1000) story.alive(ErrorCode.REBALANCE_IN_PROGRESS);
  }
  assert.deepEqual(
    story.told().filter((line) => line.includes('lost')),
    ['21000 lost apples-0 apples-1'],
  );
});

test('resends SyncGroup after a disconnect or a missing response', () => {
  const story = running();
  story.tick().alive(ErrorCode.REBALANCE_IN_PROGRESS).joined({ generationId: 2 }).tick().alive().told();
  const error = clientError('CONNECTION_FAILED', 'cut', { retriable: true });
  story.in({ type: 'failed', attempt: story.attempt, error }).tick().told();
  story.tick().alive().tick().synced(at(0, 1));
  assert.deepEqual(story.told(), ['7000 -> Heartbeat 2', '8100 -> Sync 2', '8100 is running']);
});

test('loses its partitions and rejoins after the session timeout', () => {
  const story = running();
  const error = clientError('TIMED_OUT', 'no response', { retriable: true });
  while (story.now < 11_000) story.tick().in({ type: 'heartbeat failed', error });
  assert.deepEqual(
    story.told().filter((line) => !line.endsWith('Heartbeat 1')),
    [
      '11000 lost apples-0 apples-1',
      '11000 -> Join \'m\' has [] of -1: the session timed out',
      '11000 is rebalancing',
    ],
  );
});

test('loses its partitions when fenced, and resets its id after UNKNOWN_MEMBER_ID', () => {
  for (const [errorCode, memberId, why] of [
    [ErrorCode.ILLEGAL_GENERATION, 'm', 'the generation is stale'],
    [ErrorCode.UNKNOWN_MEMBER_ID, '', 'the member id is unknown to the coordinator'],
  ] as const) {
    assert.deepEqual(running().tick().alive(errorCode).told().slice(1), [
      '4000 lost apples-0 apples-1',
      `4000 -> Join '${memberId}' has [] of -1: ${why}`,
      '4000 is rebalancing',
    ]);
  }
});

test('rejoins after the assignment if the subscription grew while joining', () => {
  const grows: readonly ((story: Story) => Story)[] = [
    (story) =>
      story
        .in({ type: 'subscribe', topics: ['apples', 'pears'] })
        .joined({ generationId: 1 })
        .tick(),
    (story) =>
      story
        .joined({ generationId: 1 })
        .tick()
        .in({ type: 'subscribe', topics: ['pears', 'apples'] }),
  ];
  for (const grow of grows) {
    const story = new Story().in({ type: 'start', topics: ['apples'] });
    story.joined({ errorCode: ErrorCode.MEMBER_ID_REQUIRED, memberId: 'm' });
    grow(story).synced(at(0)).alive();
    assert.deepEqual(story.told().slice(2), [
      '1000 -> Sync 1',
      '1000 -> Heartbeat 1',
      '1000 assigned apples-0',
      "1000 -> Join 'm' has [apples-0] of 1: the subscription has changed",
      '1000 is rebalancing',
    ]);
    story
      .joined({ generationId: 2 })
      .synced([...at(0), { topic: 'pears', partition: 0 }])
      .tick()
      .alive();
    assert.deepEqual(story.told().slice(1), [
      '1000 -> Heartbeat 2',
      '1000 assigned pears-0',
      '1000 is running',
    ]);
  }
});

test('fails permanently on FENCED_INSTANCE_ID', () => {
  const story = running({ groupInstanceId: 'i' });
  assert.deepEqual(story.tick().alive(ErrorCode.FENCED_INSTANCE_ID).told().slice(1), [
    '4000 lost apples-0 apples-1',
    '4000 is failed FENCED_INSTANCE_ID',
  ]);
  assert.deepEqual(story.in({ type: 'subscribe', topics: ['pears'] }).told(), []);
  assert.equal(story.member.due, Infinity);
});

test('rediscovers the coordinator after NOT_COORDINATOR', () => {
  const story = running();
  story.tick().alive(ErrorCode.NOT_COORDINATOR).tick().alive();
  assert.deepEqual(story.told(), ['4000 -> Heartbeat 1', '4000 coordinator moved', '4100 -> Heartbeat 1']);
});

test('as the leader, assigns partitions and rejoins when the topics change', () => {
  const story = new Story().in({ type: 'start', topics: ['apples'] });
  const members = ['m', 'n'].map((memberId) =>
    newJoinGroupResponseMember({
      memberId,
      metadata: APPLES,
    }),
  );
  const topics = (count: number): ClassicInput => ({
    type: 'topics',
    attempt: story.attempt,
    topics: new Map([['apples', Array.from({ length: count }, () => [])]]),
  });
  story.joined({ generationId: 1, leader: 'm', members }).in(topics(3)).tick().alive().synced(at(0, 2));
  story.in(topics(3)).in(topics(4));
  assert.deepEqual(story.told().slice(1), [
    '1000 find apples',
    '1000 -> Sync 1 m=[apples-0 apples-2] n=[apples-1]',
    '1000 -> Heartbeat 1',
    '1000 assigned apples-0 apples-2',
    '1000 watch apples',
    '1000 is running',
    "1000 -> Join 'm' has [apples-0 apples-2] of 1: the partitions of the topics have changed",
    '1000 is rebalancing',
  ]);
});

test('retries a retriable join error and reports stalled after three failures', () => {
  const story = new Story().in({ type: 'start', topics: ['apples'] });
  for (let tries = 0; tries < 3; tries++) {
    story.joined({ errorCode: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS }).tick();
  }
  assert.deepEqual(
    story.told().filter((line) => !line.includes('Join')),
    ['1200 is stalled'],
  );
  story.joined({ errorCode: ErrorCode.INCONSISTENT_GROUP_PROTOCOL });
  assert.deepEqual(story.told(), ['1300 is failed INCONSISTENT_GROUP_PROTOCOL']);
});

test('sends LeaveGroup with a reason unless it is static or notify is false', () => {
  assert.deepEqual(running().in({ type: 'leave', tell: true }).told(), [
    '1000 -> Leave m: the consumer is being closed',
    '1000 is left',
  ]);
  assert.deepEqual(running({ groupInstanceId: 'i' }).in({ type: 'leave', tell: true }).told(), [
    '1000 is left',
  ]);
  assert.deepEqual(running().in({ type: 'leave', tell: false }).told(), ['1000 is left']);
});
