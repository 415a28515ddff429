// Transcript tests of ClassicMember. Each test feeds inputs and checks every effect.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import {
  type JoinGroupResponse,
  newJoinGroupResponse,
  newJoinGroupResponseMember,
} from '@moldau/protocol/messages/join-group';
import { newSyncGroupResponse } from '@moldau/protocol/messages/sync-group';
import { clientError } from '../../../errors/kafka-error.ts';
import type { TopicPartition } from '../../../record.ts';
import type { GroupOptions } from '../../membership.ts';
import { type ClassicEffect, type ClassicInput, ClassicMember } from './classic-member.ts';
import {
  decodeAssignment,
  decodeSubscription,
  encodeAssignment,
  encodeSubscription,
} from './subscription-codec.ts';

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
const APPLES = encodeSubscription({
  topics: ['apples'],
  owned: [],
  generation: -1,
  userData: null,
  rack: null,
});

class MemberDriver {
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

  feed(input: ClassicInput): this {
    for (const effect of this.member.handle(input, this.now)) {
      const text = this.#text(effect);
      if (text !== '') this.lines.push(`${this.now} ${text}`);
    }
    return this;
  }

  tick(): this {
    this.now = Math.max(this.now, this.member.due);
    return this.feed({ type: 'tick' });
  }

  joined(response: Partial<JoinGroupResponse>): this {
    return this.feed({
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
      assignment: encodeAssignment(partitions),
    });
    return this.feed({ type: 'synced', attempt: this.attempt, sentAt: this.now, response });
  }

  heartbeatResponse(errorCode = 0, sentAt = this.now): this {
    const { request } = this.#heartbeat!;
    return this.feed({ type: 'heartbeat response', request, sentAt, errorCode });
  }

  /** Returns the transcript lines since the last call. */
  drainLines(): string[] {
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
        const { owned, generation } = decodeSubscription('', null, protocols[0]!.metadata);
        return `-> Join '${memberId}' has [${list(owned)}] of ${generation}: ${reason}`;
      }
      case 'sync': {
        this.attempt = effect.attempt;
        const { generationId, assignments } = effect.request;
        const assignmentTexts = assignments.map(
          ({ memberId, assignment }) => ` ${memberId}=[${list(decodeAssignment(assignment)!)}]`,
        );
        return `-> Sync ${generationId}${assignmentTexts.join('')}`;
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

const runningMember = (options: Partial<GroupOptions> = {}): MemberDriver => {
  const driver = new MemberDriver(options).feed({ type: 'start', topics: ['apples'] });
  driver.joined({ generationId: 1 }).tick().synced(at(0, 1)).heartbeatResponse();
  driver.drainLines();
  return driver;
};

test('rejoins with the assigned member id and applies the assignment after the sync and heartbeat responses', () => {
  const driver = new MemberDriver().feed({ type: 'start', topics: ['apples'] });
  driver.joined({ errorCode: ErrorCode.MEMBER_ID_REQUIRED, memberId: 'm' });
  driver.joined({ generationId: 1 }).synced(at(0, 1)).tick().heartbeatResponse();
  assert.deepEqual(driver.drainLines(), [
    "1000 -> Join '' has [] of -1: the consumer is starting",
    "1000 -> Join 'm' has [] of -1: the coordinator assigned a member id",
    '1000 -> Sync 1',
    '1000 -> Heartbeat 1',
    '1000 assigned apples-0 apples-1',
    '1000 is running',
  ]);
});

test('ignores unsubscribed partitions from a KafkaJS leader, and otherwise rejoins', () => {
  const assigned = [...at(0), { topic: 'pears', partition: 0 }];
  const lastOutcome = (assignor: 'range' | 'RoundRobinAssigner'): string | undefined => {
    const driver = new MemberDriver({ assignors: [assignor] }).feed({ type: 'start', topics: ['apples'] });
    const lines = driver
      .joined({ generationId: 1 })
      .synced(assigned)
      .tick()
      .heartbeatResponse()
      .tick()
      .drainLines();
    return lines.findLast((line) => / assigned | Join /.test(line));
  };
  assert.equal(lastOutcome('RoundRobinAssigner'), '1000 assigned apples-0');
  assert.equal(
    lastOutcome('range'),
    "1100 -> Join 'm' has [] of 1: the assignment does not match the subscription",
  );
});

test('cooperative: keeps its partitions while joining, then revokes the moved ones and rejoins', () => {
  const driver = runningMember();
  driver.tick().heartbeatResponse(ErrorCode.REBALANCE_IN_PROGRESS);
  driver.joined({ generationId: 2 }).tick().heartbeatResponse().synced(at(1, 5));
  assert.deepEqual(driver.drainLines(), [
    '4000 -> Heartbeat 1',
    "4000 -> Join 'm' has [apples-0 apples-1] of 1: the group is rebalancing",
    '4000 is rebalancing',
    '4000 -> Sync 2',
    '4000 -> Heartbeat 2',
    '4000 assigned apples-5',
    '4000 revoke#4 until 64000 apples-0',
  ]);
  driver.now = 5000;
  assert.deepEqual(driver.feed({ type: 'revoked', revocation: 4 }).drainLines(), [
    "5000 -> Join 'm' has [apples-1 apples-5] of 2: partitions were revoked",
  ]);
});

test('eager: revokes everything before joining and keeps sending heartbeats', () => {
  const driver = runningMember({ assignors: ['range'] });
  driver
    .tick()
    .heartbeatResponse(ErrorCode.REBALANCE_IN_PROGRESS)
    .tick()
    .heartbeatResponse(ErrorCode.REBALANCE_IN_PROGRESS);
  driver.feed({ type: 'revoked', revocation: 3 });
  assert.deepEqual(driver.drainLines(), [
    '4000 -> Heartbeat 1',
    // The deadline is measured from the last heartbeat that saw no rebalance.
    '4000 revoke#3 until 61000 apples-0 apples-1',
    '4000 is rebalancing',
    '7000 -> Heartbeat 1',
    "7000 -> Join 'm' has [] of 1: the group is rebalancing",
  ]);
});

test('leaves the group and fails when its custom assignor throws', () => {
  const driver = new MemberDriver({ assignors: [{ name: 'by weight', assign: () => new Map() }] });
  driver.feed({ type: 'start', topics: ['apples'] });
  const member = newJoinGroupResponseMember({ memberId: 'm', metadata: APPLES });
  driver.joined({ generationId: 1, leader: 'm', members: [member] }).drainLines();
  driver.feed({
    type: 'failed',
    attempt: driver.attempt,
    error: clientError('INVALID_ARGUMENT', 'no weights'),
  });
  assert.deepEqual(driver.drainLines(), [
    '1000 -> Leave m: the consumer is being closed',
    '1000 is failed INVALID_ARGUMENT',
  ]);
});

test('sends heartbeats during a pending JoinGroup and resends it at growing intervals', () => {
  const driver = runningMember();
  driver.tick().heartbeatResponse(ErrorCode.REBALANCE_IN_PROGRESS).drainLines();
  while (driver.now < 40_000) {
    driver.tick();
    if (driver.now % 3000 === 1000) driver.heartbeatResponse(ErrorCode.REBALANCE_IN_PROGRESS);
  }
  const drainLines = driver.drainLines();
  assert.equal(drainLines.filter((line) => line.endsWith('Heartbeat 1')).length, 12);
  const join = "-> Join 'm' has [apples-0 apples-1] of 1: the group is rebalancing";
  assert.deepEqual(
    drainLines.filter((line) => !line.includes('Heartbeat')),
    [`8000 ${join}`, `16000 ${join}`, `32000 ${join}`],
  );
});

test('waits one second for the JoinGroup response after ILLEGAL_GENERATION, then loses its partitions', () => {
  const driver = runningMember();
  driver.tick().heartbeatResponse(ErrorCode.REBALANCE_IN_PROGRESS).drainLines();
  driver.heartbeatResponse(ErrorCode.ILLEGAL_GENERATION).tick();
  assert.deepEqual(driver.drainLines(), [
    '5000 lost apples-0 apples-1',
    "5000 -> Join 'm' has [] of -1: the JoinGroup response was lost",
  ]);
  const onTime = runningMember();
  onTime.tick().heartbeatResponse(ErrorCode.REBALANCE_IN_PROGRESS).drainLines();
  onTime
    .heartbeatResponse(ErrorCode.ILLEGAL_GENERATION)
    .joined({ generationId: 2 })
    .tick()
    .heartbeatResponse()
    .synced(at(0, 1));
  assert.deepEqual(onTime.drainLines(), ['4000 -> Sync 2', '4000 -> Heartbeat 2', '4000 is running']);
});

test('loses its partitions when it has skipped a generation', () => {
  const driver = runningMember();
  driver.tick().heartbeatResponse(ErrorCode.REBALANCE_IN_PROGRESS).drainLines();
  driver.joined({ generationId: 3 });
  assert.deepEqual(driver.drainLines(), ['4000 lost apples-0 apples-1', '4000 -> Sync 3']);
});

test('loses its partitions if JoinGroup exceeds the rebalance timeout, despite heartbeats', () => {
  const driver = runningMember({ rebalanceTimeout: 20_000 });
  while (driver.now < 21_000) {
    driver.tick();
    if (driver.now % 3000 === 1000) driver.heartbeatResponse(ErrorCode.REBALANCE_IN_PROGRESS);
  }
  assert.deepEqual(
    driver.drainLines().filter((line) => line.includes('lost')),
    ['21000 lost apples-0 apples-1'],
  );
});

test('resends SyncGroup after a disconnect or a missing response', () => {
  const driver = runningMember();
  driver
    .tick()
    .heartbeatResponse(ErrorCode.REBALANCE_IN_PROGRESS)
    .joined({ generationId: 2 })
    .tick()
    .heartbeatResponse()
    .drainLines();
  const error = clientError('CONNECTION_FAILED', 'cut', { retriable: true });
  driver.feed({ type: 'failed', attempt: driver.attempt, error }).tick().drainLines();
  driver.tick().heartbeatResponse().tick().synced(at(0, 1));
  assert.deepEqual(driver.drainLines(), ['7000 -> Heartbeat 2', '8100 -> Sync 2', '8100 is running']);
});

test('loses its partitions and rejoins after the session timeout', () => {
  const driver = runningMember();
  const error = clientError('TIMED_OUT', 'no response', { retriable: true });
  while (driver.now < 11_000) driver.tick().feed({ type: 'heartbeat failed', error });
  assert.deepEqual(
    driver.drainLines().filter((line) => !line.endsWith('Heartbeat 1')),
    [
      '11000 lost apples-0 apples-1',
      "11000 -> Join 'm' has [] of -1: the session timed out",
      '11000 is rebalancing',
    ],
  );
});

test('loses its partitions when fenced, and resets its id after UNKNOWN_MEMBER_ID', () => {
  for (const [errorCode, memberId, reason] of [
    [ErrorCode.ILLEGAL_GENERATION, 'm', 'the generation is stale'],
    [ErrorCode.UNKNOWN_MEMBER_ID, '', 'the member id is unknown to the coordinator'],
  ] as const) {
    assert.deepEqual(runningMember().tick().heartbeatResponse(errorCode).drainLines().slice(1), [
      '4000 lost apples-0 apples-1',
      `4000 -> Join '${memberId}' has [] of -1: ${reason}`,
      '4000 is rebalancing',
    ]);
  }
});

test('rejoins after the assignment if the subscription grew while joining', () => {
  const variants: readonly ((driver: MemberDriver) => MemberDriver)[] = [
    (driver) =>
      driver
        .feed({ type: 'subscribe', topics: ['apples', 'pears'] })
        .joined({ generationId: 1 })
        .tick(),
    (driver) =>
      driver
        .joined({ generationId: 1 })
        .tick()
        .feed({ type: 'subscribe', topics: ['pears', 'apples'] }),
  ];
  for (const grow of variants) {
    const driver = new MemberDriver().feed({ type: 'start', topics: ['apples'] });
    driver.joined({ errorCode: ErrorCode.MEMBER_ID_REQUIRED, memberId: 'm' });
    grow(driver).synced(at(0)).heartbeatResponse();
    assert.deepEqual(driver.drainLines().slice(2), [
      '1000 -> Sync 1',
      '1000 -> Heartbeat 1',
      '1000 assigned apples-0',
      "1000 -> Join 'm' has [apples-0] of 1: the subscription has changed",
      '1000 is rebalancing',
    ]);
    driver
      .joined({ generationId: 2 })
      .synced([...at(0), { topic: 'pears', partition: 0 }])
      .tick()
      .heartbeatResponse();
    assert.deepEqual(driver.drainLines().slice(1), [
      '1000 -> Heartbeat 2',
      '1000 assigned pears-0',
      '1000 is running',
    ]);
  }
});

test('fails permanently on FENCED_INSTANCE_ID', () => {
  const driver = runningMember({ groupInstanceId: 'i' });
  assert.deepEqual(driver.tick().heartbeatResponse(ErrorCode.FENCED_INSTANCE_ID).drainLines().slice(1), [
    '4000 lost apples-0 apples-1',
    '4000 is failed FENCED_INSTANCE_ID',
  ]);
  assert.deepEqual(driver.feed({ type: 'subscribe', topics: ['pears'] }).drainLines(), []);
  assert.equal(driver.member.due, Infinity);
});

test('rediscovers the coordinator after NOT_COORDINATOR', () => {
  const driver = runningMember();
  driver.tick().heartbeatResponse(ErrorCode.NOT_COORDINATOR).tick().heartbeatResponse();
  assert.deepEqual(driver.drainLines(), [
    '4000 -> Heartbeat 1',
    '4000 coordinator moved',
    '4100 -> Heartbeat 1',
  ]);
});

test('as the leader, assigns partitions and rejoins when the topics change', () => {
  const driver = new MemberDriver().feed({ type: 'start', topics: ['apples'] });
  const members = ['m', 'n'].map((memberId) =>
    newJoinGroupResponseMember({
      memberId,
      metadata: APPLES,
    }),
  );
  const topics = (count: number): ClassicInput => ({
    type: 'topics',
    attempt: driver.attempt,
    topics: new Map([['apples', Array.from({ length: count }, () => [])]]),
  });
  driver
    .joined({ generationId: 1, leader: 'm', members })
    .feed(topics(3))
    .tick()
    .heartbeatResponse()
    .synced(at(0, 2));
  driver.feed(topics(3)).feed(topics(4));
  assert.deepEqual(driver.drainLines().slice(1), [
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
  const driver = new MemberDriver().feed({ type: 'start', topics: ['apples'] });
  for (let attempts = 0; attempts < 3; attempts++) {
    driver.joined({ errorCode: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS }).tick();
  }
  assert.deepEqual(
    driver.drainLines().filter((line) => !line.includes('Join')),
    ['1200 is stalled'],
  );
  driver.joined({ errorCode: ErrorCode.INCONSISTENT_GROUP_PROTOCOL });
  assert.deepEqual(driver.drainLines(), ['1300 is failed INCONSISTENT_GROUP_PROTOCOL']);
});

test('sends LeaveGroup with a reason unless it is static or notify is false', () => {
  assert.deepEqual(runningMember().feed({ type: 'leave', notify: true }).drainLines(), [
    '1000 -> Leave m: the consumer is being closed',
    '1000 is left',
  ]);
  assert.deepEqual(
    runningMember({ groupInstanceId: 'i' }).feed({ type: 'leave', notify: true }).drainLines(),
    ['1000 is left'],
  );
  assert.deepEqual(runningMember().feed({ type: 'leave', notify: false }).drainLines(), ['1000 is left']);
});

/** Returns a member that owns two partitions of generation 1, and has sent a JoinGroup at 4000. */
const rejoiningMember = (): MemberDriver => {
  const driver = runningMember().tick().heartbeatResponse(ErrorCode.REBALANCE_IN_PROGRESS);
  driver.drainLines();
  return driver;
};

test('ignores the results of an earlier attempt', () => {
  const driver = rejoiningMember();
  driver.attempt--;
  driver.joined({ generationId: 2 });
  driver.feed({ type: 'failed', attempt: driver.attempt, error: clientError('PROTOCOL_ERROR', 'late') });
  assert.deepEqual(driver.drainLines(), []);
  driver.attempt++;
  driver.joined({ generationId: 2 }).tick().heartbeatResponse().drainLines();
  driver.attempt--;
  assert.deepEqual(driver.synced(at(7)).drainLines(), []);
});

test('does not apply a heartbeat response of an earlier generation, and then sends the next at once', () => {
  const driver = runningMember().tick().feed({ type: 'rebalance' });
  driver
    .joined({ generationId: 2 })
    .tick()
    .synced(at(0, 1, 2))
    .heartbeatResponse()
    .tick();
  assert.deepEqual(driver.drainLines(), [
    '4000 -> Heartbeat 1',
    "4000 -> Join 'm' has [apples-0 apples-1] of 1: the assignor has requested a rebalance",
    '4000 is rebalancing',
    '4000 -> Sync 2',
    '4000 -> Heartbeat 2',
  ]);
});

test('extends its session only by a heartbeat, from the time at which that was sent', () => {
  const driver = runningMember().tick();
  driver.now = 6000;
  driver.heartbeatResponse(ErrorCode.REBALANCE_IN_PROGRESS, 4000).joined({ generationId: 2 });
  while (driver.now < 14_000) driver.tick();
  assert.ok(driver.drainLines().includes('14000 lost apples-0 apples-1'));
});

test('cooperative: revokes a topic that it has unsubscribed from, and loses it at the deadline', () => {
  const driver = runningMember({ rebalanceTimeout: 2000 }).feed({ type: 'subscribe', topics: ['pears'] });
  driver.feed({ type: 'revoked', revocation: 2 }).tick();
  assert.deepEqual(driver.drainLines(), [
    '1000 revoke#3 until 3000 apples-0 apples-1',
    '1000 is rebalancing',
    '3000 lost apples-0 apples-1',
    "3000 -> Join 'm' has [] of 1: the subscription has changed",
  ]);
});

test('reacts to a rejected commit only if it is of the current generation', () => {
  const reaction = (errorCode: number, generation: number): string | undefined =>
    runningMember().feed({ type: 'commit rejected', errorCode, memberId: 'm', generation }).drainLines()[0];
  assert.equal(reaction(ErrorCode.ILLEGAL_GENERATION, 0), undefined);
  assert.equal(reaction(ErrorCode.ILLEGAL_GENERATION, 1), '1000 lost apples-0 apples-1');
  assert.equal(
    reaction(ErrorCode.REBALANCE_IN_PROGRESS, 1),
    "1000 -> Join 'm' has [apples-0 apples-1] of 1: the group is rebalancing",
  );
});

for (const [code, ...expected] of [
  ['UNKNOWN_MEMBER_ID', '4000 lost apples-0 apples-1', "4100 -> Join '' has [] of -1"],
  ['ILLEGAL_GENERATION', '4000 lost apples-0 apples-1', "4100 -> Join 'm' has [] of -1"],
  ['NOT_COORDINATOR', '4000 coordinator moved', "4100 -> Join 'm' has [apples-0 apples-1] of 1"],
  ['UNSUPPORTED_VERSION', "4100 -> Join 'm' has [apples-0 apples-1] of 1"],
] as const)
  test(`rejoins after a backoff when JoinGroup returns ${code}`, () => {
    const lines = rejoiningMember().joined({ errorCode: ErrorCode[code] }).tick().drainLines();
    assert.deepEqual(
      lines.map((line) => line.split(':')[0]),
      expected,
    );
  });

test('loses its partitions at once if it is unknown to the coordinator while it joins', () => {
  assert.deepEqual(rejoiningMember().heartbeatResponse(ErrorCode.UNKNOWN_MEMBER_ID).drainLines(), [
    '4000 lost apples-0 apples-1',
  ]);
});

test('rejoins if the SyncGroup response is missing one second after the next rebalance has started', () => {
  const driver = rejoiningMember().joined({ generationId: 2 }).tick();
  assert.equal(
    driver.heartbeatResponse(ErrorCode.REBALANCE_IN_PROGRESS).tick().drainLines().at(-1),
    "5000 -> Join 'm' has [apples-0 apples-1] of 2: the group is rebalancing",
  );
});

test('fails if a heartbeat fails permanently', () => {
  const error = clientError('PROTOCOL_ERROR', 'not Kafka');
  assert.deepEqual(runningMember().feed({ type: 'heartbeat failed', error }).drainLines(), [
    '1000 lost apples-0 apples-1',
    '1000 is failed PROTOCOL_ERROR',
  ]);
});

test('as a static leader, can skip the assignment, and still rejoins when a topic is deleted (KIP-814)', () => {
  const driver = new MemberDriver({ groupInstanceId: 'i' }).feed({ type: 'start', topics: ['apples'] });
  const members = [newJoinGroupResponseMember({ memberId: 'm', metadata: APPLES })];
  driver.joined({ generationId: 1, leader: 'm', members, skipAssignment: true }).drainLines();
  driver.feed({ type: 'topics', attempt: driver.attempt, topics: new Map([['apples', [[]]]]) });
  assert.deepEqual(driver.drainLines(), ['1000 -> Sync 1']);
  driver.tick().heartbeatResponse().synced(at(0)).drainLines();
  driver.feed({ type: 'topics', attempt: driver.attempt, topics: new Map() });
  assert.match(driver.drainLines().join(), /the partitions of the topics have changed/);
});

test('gives a partition a new assignment id when it gets it back', () => {
  const driver = runningMember();
  const assignmentId = (): number | undefined => driver.member.ownership.assignmentId(at(0)[0]!);
  const first = assignmentId();
  driver.tick().heartbeatResponse(ErrorCode.ILLEGAL_GENERATION);
  assert.equal(assignmentId(), undefined);
  driver.joined({ generationId: 2 }).tick().heartbeatResponse().synced(at(0));
  assert.ok(assignmentId()! > first!);
});
