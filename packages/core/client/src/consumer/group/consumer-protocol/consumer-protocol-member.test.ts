// Transcript tests of the KIP-848 member. Each test feeds inputs and checks every effect.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import {
  type ConsumerGroupHeartbeatResponse,
  newConsumerGroupHeartbeatResponse,
} from '@moldau/protocol/messages/consumer-group-heartbeat';
import { clientError } from '../../../errors/kafka-error.ts';
import type { GroupOptions } from '../../membership.ts';
import {
  type ConsumerMemberEffect,
  type ConsumerMemberInput,
  ConsumerProtocolMember,
} from './consumer-protocol-member.ts';

const OPTIONS: GroupOptions = {
  groupId: 'g',
  protocol: 'consumer',
  assignors: ['range'],
  sessionTimeout: 45_000,
  heartbeatInterval: 3_000,
  rebalanceTimeout: 60_000,
};

const NAMES = new Map([
  [1, 'apples'],
  [2, 'pears'],
]);

const makeTopicId = (first: number): Uint8Array =>
  Uint8Array.from({ length: 16 }, (_, at) => (at === 0 ? first : 0));

class MemberDriver {
  readonly lines: string[] = [];
  readonly member: ConsumerProtocolMember;
  now = 1000;
  attempt = 0;

  constructor(options: Partial<GroupOptions> = {}) {
    this.member = new ConsumerProtocolMember(
      { ...OPTIONS, ...options },
      'm',
      {
        findName: (id) => NAMES.get(id[0]!),
        findId: (name) => {
          const [id] = NAMES.entries().find(([, known]) => known === name) ?? [];
          return id === undefined ? undefined : makeTopicId(id);
        },
      },
      () => 100,
    );
  }

  feed(input: ConsumerMemberInput): this {
    for (const effect of this.member.handle(input, this.now))
      this.lines.push(`${this.now} ${this.#text(effect)}`);
    return this;
  }

  /** Advances to the member's next due time. */
  tick(): this {
    this.now = Math.max(this.now, this.member.due);
    return this.feed({ type: 'tick' });
  }

  respond(
    response: Partial<ConsumerGroupHeartbeatResponse>,
    assigned?: Readonly<Record<number, number[]>>,
  ): this {
    const assignment =
      assigned === undefined
        ? null
        : {
            topicPartitions: Object.entries(assigned).map(([id, partitions]) => ({
              topicId: makeTopicId(Number(id)),
              partitions,
            })),
          };
    return this.feed({
      type: 'response',
      attempt: this.attempt,
      sentAt: this.now,
      response: newConsumerGroupHeartbeatResponse({
        memberId: 'm',
        heartbeatIntervalMs: 5_000,
        assignment,
        ...response,
      }),
    });
  }

  #text(effect: ConsumerMemberEffect): string {
    switch (effect.type) {
      case 'heartbeat': {
        this.attempt = effect.attempt;
        const { memberEpoch, subscribedTopicNames, topicPartitions } = effect.request;
        const owned = topicPartitions?.map(
          ({ topicId, partitions }) => `${topicId[0]}:${partitions.join(',')}`,
        );
        const topics = subscribedTopicNames === null ? '' : ` wants ${subscribedTopicNames.join(',')}`;
        return `-> epoch ${memberEpoch}${topics}${owned === undefined ? '' : ` has [${owned.join(' ')}]`}`;
      }
      case 'leave':
        return `-> epoch ${effect.request.memberEpoch}`;
      case 'assigned':
      case 'lost':
        return `${effect.type} ${effect.partitions.map((at) => `${at.topic}-${at.partition}`).join(' ')}`;
      case 'revoke':
        return `revoke#${effect.revocation} until ${effect.deadline} ${effect.partitions.map((at) => `${at.topic}-${at.partition}`).join(' ')}`;
      case 'state':
        return `is ${effect.state.state}`;
      case 'unsupported':
        return `unsupported: ${effect.error.code}`;
      default:
        return effect.type;
    }
  }
}

const joinedMember = (options: Partial<GroupOptions> = {}): MemberDriver =>
  new MemberDriver(options)
    .feed({ type: 'start', topics: ['pears', 'apples'] })
    .respond({ memberEpoch: 1 }, { 1: [0, 1] })
    .tick()
    .respond({ memberEpoch: 1 });

/** Returns a member that has finished its fast heartbeats. The next one is due at 12300. */
const steadyMember = (options: Partial<GroupOptions> = {}): MemberDriver => {
  const driver = joinedMember(options);
  while (driver.member.due - driver.now < 5_000) driver.tick().respond({ memberEpoch: 1 });
  driver.lines.length = 0;
  return driver;
};

test('joins, applies its assignment and reports it immediately', () => {
  assert.deepEqual(joinedMember().lines, [
    '1000 -> epoch 0 wants apples,pears has []',
    '1000 assigned apples-0 apples-1',
    '1000 is running',
    '1000 -> epoch 1 has [1:0,1]',
  ]);
});

test("sends fast heartbeats after a change, then returns to the coordinator's interval", () => {
  const driver = joinedMember();
  const times: number[] = [];
  for (let beats = 0; beats < 9; beats++) {
    times.push(
      driver.tick().respond({ memberEpoch: beats === 6 ? 2 : driver.member.metadata.generationId }).now,
    );
  }
  assert.deepEqual(times, [1_100, 1_300, 1_700, 2_500, 4_100, 7_300, 12_300, 12_400, 12_600]);
});

test('reports a partition until its revocation completes', () => {
  const driver = steadyMember();
  driver
    .tick()
    .respond({ memberEpoch: 2 }, { 1: [0], 2: [4] })
    .tick()
    .respond({ memberEpoch: 2 });
  assert.deepEqual(driver.lines, [
    '12300 -> epoch 1',
    '12300 revoke#3 until 72300 apples-1',
    '12300 is rebalancing',
    // The heartbeat still includes the partition that is being revoked.
    '12300 -> epoch 2 has [1:0,1]',
  ]);
  driver.lines.length = 0;
  driver.now = 13_000;
  driver.feed({ type: 'revoked', revocation: 3 }).tick();
  assert.deepEqual(driver.lines, [
    '13000 assigned pears-4',
    '13000 is running',
    '13000 -> epoch 2 has [1:0 2:4]',
  ]);
});

test('loses a partition whose revocation times out', () => {
  const driver = steadyMember()
    .tick()
    .respond({ memberEpoch: 2 }, { 1: [0] })
    .tick()
    .respond({ memberEpoch: 2 });
  driver.lines.length = 0;
  for (let beats = 0; beats < 20 && driver.now < 72_300; beats++) driver.tick().respond({ memberEpoch: 2 });
  assert.deepEqual(
    driver.lines.filter((line) => !line.includes('-> epoch 2') || line.includes('has')),
    ['72300 lost apples-1', '72300 -> epoch 2 has [1:0]', '72300 is running'],
  );
});

test('loses its partitions and rejoins when fenced', () => {
  for (const errorCode of [ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.UNKNOWN_MEMBER_ID]) {
    const driver = steadyMember();
    driver.tick().respond({ errorCode }).tick();
    assert.deepEqual(driver.lines, [
      '12300 -> epoch 1',
      '12300 lost apples-0 apples-1',
      '12300 is rebalancing',
      '12300 -> epoch 0 wants apples,pears has []',
    ]);
  }
});

test('sends all fields after a failed heartbeat, and loses its partitions at the session timeout', () => {
  const driver = steadyMember();
  const error = clientError('TIMED_OUT', 'no response', { retriable: true });
  driver.tick().feed({ type: 'failed', attempt: driver.attempt, error }).tick();
  assert.deepEqual(driver.lines, ['12300 -> epoch 1', '12400 -> epoch 1 wants apples,pears has [1:0,1]']);
  driver.lines.length = 0;
  driver.tick();
  assert.deepEqual(driver.lines, [
    '52300 lost apples-0 apples-1',
    '52300 -> epoch 0 wants apples,pears has []',
    '52300 is rebalancing',
  ]);
});

test('assigns a topic once its id resolves to a name', () => {
  const driver = new MemberDriver()
    .feed({ type: 'start', topics: ['plums'] })
    .respond({ memberEpoch: 1 }, { 3: [0] });
  NAMES.set(3, 'plums');
  driver.feed({ type: 'metadata' });
  NAMES.delete(3);
  assert.deepEqual(driver.lines.slice(1), [
    '1000 refresh metadata',
    '1000 is running',
    '1000 assigned plums-0',
  ]);
});

test('loses the partitions of a recreated topic instead of revoking them', () => {
  const driver = steadyMember();
  NAMES.delete(1);
  NAMES.set(9, 'apples');
  driver
    .feed({ type: 'metadata' })
    .tick()
    .respond({ memberEpoch: 2 }, { 9: [1] })
    .tick()
    .respond({ memberEpoch: 2 });
  NAMES.delete(9);
  NAMES.set(1, 'apples');
  assert.deepEqual(driver.lines, [
    '7300 lost apples-0 apples-1',
    '7300 -> epoch 1 has []',
    '7300 assigned apples-1',
    '7300 -> epoch 2 has [9:1]',
  ]);
});

test('reports stalled and retries on UNRELEASED_INSTANCE_ID', () => {
  const driver = new MemberDriver({ groupInstanceId: 'i' }).feed({ type: 'start', topics: ['apples'] });
  driver.respond({ errorCode: ErrorCode.UNRELEASED_INSTANCE_ID }).tick().respond({ memberEpoch: 4 }, {});
  assert.deepEqual(driver.lines.slice(1), [
    '1000 is stalled',
    '1100 -> epoch 0 wants apples has []',
    '1100 is running',
  ]);
});

test('reports the protocol as unsupported on GROUP_ID_NOT_FOUND', () => {
  const driver = new MemberDriver().feed({ type: 'start', topics: ['apples'] });
  driver.respond({ errorCode: ErrorCode.GROUP_ID_NOT_FOUND });
  assert.deepEqual(driver.lines.slice(1), ['1000 unsupported: GROUP_ID_NOT_FOUND']);
});

test('reports the protocol as unsupported when the brokers have it disabled', () => {
  const driver = new MemberDriver().feed({ type: 'start', topics: ['apples'] });
  driver.respond({ errorCode: ErrorCode.UNSUPPORTED_VERSION });
  assert.deepEqual(driver.lines.slice(1), ['1000 unsupported: UNSUPPORTED_BY_BROKER']);
});

test('leaves also between two attempts to join, because a response may have been lost', () => {
  const driver = new MemberDriver().feed({ type: 'start', topics: ['apples'] });
  const error = clientError('TIMED_OUT', 'no response', { retriable: true });
  driver.feed({ type: 'failed', attempt: driver.attempt, error });
  assert.equal(driver.feed({ type: 'leave', notify: true }).lines.at(-2), '1000 -> epoch -1');
});

test('leaves with epoch -1, or -2 as a static member', () => {
  assert.deepEqual(joinedMember().feed({ type: 'leave', notify: true }).lines.slice(-2), [
    '1000 -> epoch -1',
    '1000 is left',
  ]);
  const driver = joinedMember({ groupInstanceId: 'i' }).feed({ type: 'leave', notify: true });
  assert.deepEqual(driver.lines.slice(-2), ['1000 -> epoch -2', '1000 is left']);
  assert.deepEqual(driver.feed({ type: 'tick' }).lines.length, driver.lines.length);
  assert.equal(
    joinedMember().feed({ type: 'leave', notify: false }).lines.at(-2),
    joinedMember().lines.at(-1),
  );
});

test('sends a new subscription at once, or right after the heartbeat in flight', () => {
  const driver = steadyMember()
    .feed({ type: 'subscribe', topics: ['pears'] })
    .tick();
  driver.feed({ type: 'subscribe', topics: ['plums'] }).tick();
  assert.deepEqual(driver.lines.splice(0), ['7300 -> epoch 1 wants pears']);
  assert.deepEqual(driver.respond({ memberEpoch: 1 }).tick().lines, ['7300 -> epoch 1 wants plums']);
});

test('rejoins after a rejected commit only if that proves it fenced', () => {
  const reaction = (errorCode: number, generation: number): string | undefined =>
    steadyMember().feed({ type: 'commit rejected', errorCode, memberId: 'm', generation }).tick().lines[0];
  assert.equal(reaction(ErrorCode.UNKNOWN_MEMBER_ID, 1), '7300 lost apples-0 apples-1');
  assert.equal(reaction(ErrorCode.UNKNOWN_MEMBER_ID, 0), '7300 -> epoch 1');
  assert.equal(reaction(ErrorCode.STALE_MEMBER_EPOCH, 1), '7300 -> epoch 1');
});

test('ignores the response to a heartbeat that it sent before it was fenced', () => {
  const driver = steadyMember().tick();
  driver.feed({
    type: 'commit rejected',
    errorCode: ErrorCode.UNKNOWN_MEMBER_ID,
    memberId: 'm',
    generation: 1,
  });
  driver.lines.length = 0;
  driver.respond({ memberEpoch: 1 }, { 1: [0, 1] }).tick();
  assert.deepEqual(driver.lines, ['12300 -> epoch 0 wants apples,pears has []']);
});

test('measures its session from the time at which a heartbeat was sent', () => {
  const driver = steadyMember().tick();
  driver.now = 20_000;
  const response = newConsumerGroupHeartbeatResponse({ memberEpoch: 1, heartbeatIntervalMs: 5_000 });
  driver.feed({ type: 'response', attempt: driver.attempt, sentAt: 12_300, response }).tick().tick();
  assert.ok(driver.lines.includes('57300 lost apples-0 apples-1'), String(driver.lines));
});

for (const [code, ...expected] of [
  ['NOT_COORDINATOR', '12300 coordinator moved'],
  ['TOPIC_AUTHORIZATION_FAILED', '12300 is stalled'],
  ['GROUP_ID_NOT_FOUND', '12300 lost apples-0 apples-1', '12300 is rebalancing'],
  ['FENCED_INSTANCE_ID', '12300 lost apples-0 apples-1', '12300 is failed'],
] as const)
  test(`after ${code}, a member with partitions reports: ${expected.at(-1)!.slice(6)}`, () => {
    assert.deepEqual(steadyMember().tick().respond({ errorCode: ErrorCode[code] }).lines.slice(1), expected);
  });

test('is stalled from the third failed heartbeat in a row until one succeeds', () => {
  const driver = steadyMember();
  const states = [true, true, true, false, true].map((fails) => {
    const errorCode = fails ? ErrorCode.COORDINATOR_LOAD_IN_PROGRESS : ErrorCode.NONE;
    return driver.tick().respond({ errorCode, memberEpoch: 1 }).member.state.state;
  });
  assert.deepEqual(states, ['running', 'running', 'stalled', 'running', 'running']);
});

test('joins with its configs, and adopts a member id that the coordinator assigns', () => {
  const driver = new MemberDriver({ groupInstanceId: 'i', rack: 'east', remoteAssignor: 'range' });
  const [effect] = driver.member.handle({ type: 'start', topics: ['apples'] }, driver.now);
  assert.ok(effect?.type === 'heartbeat');
  const { instanceId, rackId, serverAssignor, rebalanceTimeoutMs } = effect.request;
  assert.deepEqual([instanceId, rackId, serverAssignor, rebalanceTimeoutMs], ['i', 'east', 'range', 60_000]);
  driver.attempt = effect.attempt;
  assert.equal(driver.respond({ memberId: 'assigned', memberEpoch: 1 }).member.metadata.memberId, 'assigned');
});
