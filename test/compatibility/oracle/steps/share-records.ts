// Steps for the records of a share group (KIP-932): acquire, accept, release, reject, renew and lock expiry,
// with one member and with two.
import type { RunState, Step } from '../step.ts';
import { alter, batch, GROUP, group, UNKNOWN_TOPIC_ID, produce } from './requests.ts';

export const shareTopic = (m: RunState): string => `oracle-share-${m.run}`;
export const shareGroup = (m: RunState): string => `${group(m)}-shares`;
export const shareGroupResource = (m: RunState) => ({ resourceType: GROUP, resourceName: shareGroup(m) });

/** A member ID can be any UUID that is not reserved. */
export const MEMBER_ID = 'b2Fvb2Fvb2Fvb2Fvb2FvbQ';
export const OTHER_MEMBER_ID = 'b2Fvb2Fvb2Fvb2Fvb2FvbA';

const ACCEPT = 1;
const RELEASE = 2;
const REJECT = 3;
const RENEW = 4;

const acknowledgements = (acks: readonly Acknowledgement[]) =>
  acks.map(([firstOffset, lastOffset, ...acknowledgeTypes]) => ({
    firstOffset,
    lastOffset,
    acknowledgeTypes,
  }));

/** Acquires one record without the rest of its batch. */
const ONE_RECORD = { maxRecords: 1, shareAcquireMode: 1 };

const oneMember: Step[] = [
  produce('for a share group', () => batch(['a', 'b', 'c']), { topic: shareTopic }),
  produce('for a share group, more', () => batch(['d', 'e', 'f', 'g', 'h', 'i']), { topic: shareTopic }),
  shareFetch('no session', 5),
  shareFetch('a member without a UUID', 0, [], { memberId: 'me', maxRecords: 0, maxWaitMs: 0 }),
  shareFetch('a member without a name', 0, [], { memberId: '', maxRecords: 0, maxWaitMs: 0 }),
  shareFetch('no group', 0, [], { groupId: null }),
  shareFetch('no member', 0, [], { memberId: null }),
  shareFetch('no records wanted', 0, [], { maxRecords: 0, maxWaitMs: 0 }),
  shareFetch('acknowledging in a new session', 0, [[0, 0, ACCEPT]]),
  acknowledge('no session', 3, [[0, 0, ACCEPT]]),
  acknowledge('in a new session', 0, [[0, 0, ACCEPT]]),
  shareFetch('begin', 0, [], { maxRecords: 1 }),
  shareFetch('wrong epoch', 7),
  acknowledge('one of each', 1, [[0, 2, ACCEPT, RELEASE, REJECT]]),
  shareFetch('the released record', 2, [], ONE_RECORD),
  acknowledge('an accepted record', 3, [[0, 0, ACCEPT]]),
  acknowledge('a record that is not acquired', 4, [[3, 3, ACCEPT]]),
  acknowledge('an offset beyond the log end', 5, [[400, 400, ACCEPT]]),
  acknowledge('backwards', 6, [[1, 0, ACCEPT]]),
  acknowledge('no type', 7, [[1, 1]]),
  acknowledge('an unknown type', 8, [[1, 1, 9]]),
  acknowledge('too many types', 9, [[1, 1, ACCEPT, ACCEPT]]),
  acknowledge('backwards, in two', 10, [
    [1, 1, ACCEPT],
    [0, 0, ACCEPT],
  ]),
  acknowledge('an unknown topic', 11, [[1, 1, ACCEPT]], { topicId: UNKNOWN_TOPIC_ID }),
  acknowledge('an unknown partition', 12, [[1, 1, ACCEPT]], { partition: 9 }),
  acknowledge('renew without isRenewAck', 13, [[1, 1, RENEW]]),
  acknowledge('renew', 14, [[1, 1, RENEW]], { fields: { isRenewAck: true } }),
  acknowledge('a gap', 15, [[1, 1, 0]]),
  shareFetch('as many records as wanted', 16, [], { ...ONE_RECORD, maxRecords: 2 }),
  acknowledge('release, in the first version', 17, [[3, 4, RELEASE]], { version: 1 }),
  shareFetch('part of a batch', 18, [], { ...ONE_RECORD, maxRecords: 3 }),
  shareFetch('records while renewing', 19, [[3, 3, RENEW]], { isRenewAck: true }),
  shareFetch('nothing while renewing', 19, [[3, 3, RENEW]], {
    isRenewAck: true,
    maxRecords: 0,
    maxWaitMs: 0,
    minBytes: 0,
    maxBytes: 0,
  }),
  acknowledge('accept the rest', 20, [[3, 5, ACCEPT]]),
  shareFetch('the last', 21),
  shareFetch('close the session', -1, [[6, 8, ACCEPT]]),
  acknowledge('after closing the session', 22, [[6, 6, ACCEPT]]),
];

/** Sends the steps as a second member on a separate connection. */
const asOtherMember = (steps: readonly Step[]): Step[] =>
  steps.map((step) => ({
    ...step,
    name: `${step.name}, by the second member`,
    client: OTHER_MEMBER_ID,
    fields: (m) => ({ ...step.fields(m), memberId: OTHER_MEMBER_ID }),
  }));

const NO_WAIT = { ...ONE_RECORD, maxWaitMs: 0, minBytes: 0 };
/** Longer than the shortest record lock. */
const LOCK_EXPIRY_MS = 1500;

const twoMembers: Step[] = [
  alter(
    'group configs, short locks and two deliveries',
    [
      { name: 'share.record.lock.duration.ms', configOperation: 0, value: '1000' },
      { name: 'share.delivery.count.limit', configOperation: 0, value: '2' },
    ],
    shareGroupResource,
  ),
  produce('for two members', () => batch(['j', 'k']), { topic: shareTopic }),
  shareFetch('the first of two', 0, [], ONE_RECORD),
  ...asOtherMember([
    shareFetch('the second of two', 0, [], ONE_RECORD),
    shareFetch('no third', 1, [], NO_WAIT),
  ]),
  acknowledge('release the first', 1, [[9, 9, RELEASE]]),
  ...asOtherMember([
    shareFetch('the released record', 2, [], ONE_RECORD),
    acknowledge('its acquired records', 3, [[9, 10, ACCEPT]]),
  ]),
  acknowledge('a record that the other member accepted', 2, [[9, 9, ACCEPT]]),
  produce('for lock expiry', () => batch(['l']), { topic: shareTopic }),
  { ...shareFetch('and let the lock expire', 3, [], ONE_RECORD), elapseMs: LOCK_EXPIRY_MS },
  acknowledge('too late', 4, [[11, 11, ACCEPT]]),
  ...asOtherMember([
    shareFetch('the record whose lock expired', 4, [], ONE_RECORD),
    acknowledge('release it again', 5, [[11, 11, RELEASE]]),
  ]),
  shareFetch('nothing, because the delivery limit is reached', 5, [], NO_WAIT),
  acknowledge('close the session', -1, []),
  ...asOtherMember([acknowledge('close the session', -1, [])]),
];

export const shareRecords: readonly Step[] = [...oneMember, ...twoMembers];

type Acknowledgement = readonly [firstOffset: number, lastOffset: number, ...types: number[]];

function shareFetch(
  name: string,
  epoch: number,
  acks: readonly Acknowledgement[] = [],
  fields: Record<string, unknown> = {},
): Step {
  return {
    name: `share fetch: ${name}`,
    api: 'ShareFetch',
    fields: (m) => ({
      groupId: shareGroup(m),
      memberId: MEMBER_ID,
      shareSessionEpoch: epoch,
      maxWaitMs: 2000,
      minBytes: 1,
      maxRecords: 100,
      batchSize: 100,
      topics:
        epoch > 0 && acks.length === 0
          ? []
          : [
              {
                topicId: m.shareTopicId,
                partitions: [
                  { partitionIndex: 0, acknowledgementBatches: acknowledgements(acks), claims: [] },
                ],
              },
            ],
      ...fields,
    }),
  };
}

function acknowledge(
  name: string,
  epoch: number,
  acks: readonly Acknowledgement[],
  options: {
    fields?: Record<string, unknown>;
    partition?: number;
    topicId?: Uint8Array;
    version?: number;
  } = {},
): Step {
  const { fields = {}, partition = 0, topicId, version } = options;
  return {
    name: `share acknowledge: ${name}`,
    api: 'ShareAcknowledge',
    version,
    fields: (m) => ({
      groupId: shareGroup(m),
      memberId: MEMBER_ID,
      shareSessionEpoch: epoch,
      topics:
        acks.length === 0
          ? []
          : [
              {
                topicId: topicId ?? m.shareTopicId,
                partitions: [{ partitionIndex: partition, acknowledgementBatches: acknowledgements(acks) }],
              },
            ],
      ...fields,
    }),
  };
}
