// Steps for the records of a share group (KIP-932): acquire, accept, release, reject, renew and lock expiry,
// with one member and with two.
import type { Memory, Step } from '../step.ts';
import { alter, batch, GROUP, group, NOBODY, produce } from './requests.ts';

export const shareTopic = (m: Memory): string => `oracle-share-${m.run}`;
export const shareGroup = (m: Memory): string => `${group(m)}-shares`;
export const shareSettings = (m: Memory) => ({ resourceType: GROUP, resourceName: shareGroup(m) });

/** A member ID can be any UUID that is not reserved. */
export const ME = 'b2Fvb2Fvb2Fvb2Fvb2FvbQ';
export const OTHER = 'b2Fvb2Fvb2Fvb2Fvb2FvbA';

const ACCEPT = 1;
const RELEASE = 2;
const REJECT = 3;
const RENEW = 4;

type Said = readonly [firstOffset: number, lastOffset: number, ...types: number[]];

const acknowledgements = (said: readonly Said[]) =>
  said.map(([firstOffset, lastOffset, ...acknowledgeTypes]) => ({
    firstOffset,
    lastOffset,
    acknowledgeTypes,
  }));

function take(
  name: string,
  epoch: number,
  said: readonly Said[] = [],
  fields: Record<string, unknown> = {},
): Step {
  return {
    name: `share fetch: ${name}`,
    api: 'ShareFetch',
    fields: (m) => ({
      groupId: shareGroup(m),
      memberId: ME,
      shareSessionEpoch: epoch,
      maxWaitMs: 2000,
      minBytes: 1,
      maxRecords: 100,
      batchSize: 100,
      topics:
        epoch > 0 && said.length === 0
          ? []
          : [
              {
                topicId: m.shareTopicId,
                partitions: [{ partitionIndex: 0, acknowledgementBatches: acknowledgements(said) }],
              },
            ],
      ...fields,
    }),
  };
}

function say(
  name: string,
  epoch: number,
  said: readonly Said[],
  more: { fields?: Record<string, unknown>; partition?: number; topicId?: Uint8Array; version?: number } = {},
): Step {
  const { fields = {}, partition = 0, topicId, version } = more;
  return {
    name: `share acknowledge: ${name}`,
    api: 'ShareAcknowledge',
    ...(version === undefined ? {} : { version }),
    fields: (m) => ({
      groupId: shareGroup(m),
      memberId: ME,
      shareSessionEpoch: epoch,
      topics:
        said.length === 0
          ? []
          : [
              {
                topicId: topicId ?? m.shareTopicId,
                partitions: [{ partitionIndex: partition, acknowledgementBatches: acknowledgements(said) }],
              },
            ],
      ...fields,
    }),
  };
}

/** Acquires one record without the rest of its batch. */
const ONE = { maxRecords: 1, shareAcquireMode: 1 };

const oneMember: Step[] = [
  produce('for a share group', () => batch(['a', 'b', 'c']), { topic: shareTopic }),
  produce('for a share group, more', () => batch(['d', 'e', 'f', 'g', 'h', 'i']), { topic: shareTopic }),
  take('no session', 5),
  take('a member without a UUID', 0, [], { memberId: 'me', maxRecords: 0, maxWaitMs: 0 }),
  take('a member without a name', 0, [], { memberId: '', maxRecords: 0, maxWaitMs: 0 }),
  take('no group', 0, [], { groupId: null }),
  take('no member', 0, [], { memberId: null }),
  take('no records wanted', 0, [], { maxRecords: 0, maxWaitMs: 0 }),
  take('acknowledging in a new session', 0, [[0, 0, ACCEPT]]),
  say('no session', 3, [[0, 0, ACCEPT]]),
  say('in a new session', 0, [[0, 0, ACCEPT]]),
  take('begin', 0, [], { maxRecords: 1 }),
  take('wrong epoch', 7),
  say('one of each', 1, [[0, 2, ACCEPT, RELEASE, REJECT]]),
  take('the released record', 2, [], ONE),
  say('an accepted record', 3, [[0, 0, ACCEPT]]),
  say('a record that is not acquired', 4, [[3, 3, ACCEPT]]),
  say('an offset beyond the log end', 5, [[400, 400, ACCEPT]]),
  say('backwards', 6, [[1, 0, ACCEPT]]),
  say('no type', 7, [[1, 1]]),
  say('an unknown type', 8, [[1, 1, 9]]),
  say('too many types', 9, [[1, 1, ACCEPT, ACCEPT]]),
  say('backwards, in two', 10, [
    [1, 1, ACCEPT],
    [0, 0, ACCEPT],
  ]),
  say('an unknown topic', 11, [[1, 1, ACCEPT]], { topicId: NOBODY }),
  say('an unknown partition', 12, [[1, 1, ACCEPT]], { partition: 9 }),
  say('renew without isRenewAck', 13, [[1, 1, RENEW]]),
  say('renew', 14, [[1, 1, RENEW]], { fields: { isRenewAck: true } }),
  say('a gap', 15, [[1, 1, 0]]),
  take('as many records as wanted', 16, [], { ...ONE, maxRecords: 2 }),
  say('release, in the first version', 17, [[3, 4, RELEASE]], { version: 1 }),
  take('part of a batch', 18, [], { ...ONE, maxRecords: 3 }),
  take('records while renewing', 19, [[3, 3, RENEW]], { isRenewAck: true }),
  take('nothing while renewing', 19, [[3, 3, RENEW]], {
    isRenewAck: true,
    maxRecords: 0,
    maxWaitMs: 0,
    minBytes: 0,
    maxBytes: 0,
  }),
  say('accept the rest', 20, [[3, 5, ACCEPT]]),
  take('the last', 21),
  take('close the session', -1, [[6, 8, ACCEPT]]),
  say('after closing the session', 22, [[6, 6, ACCEPT]]),
];

/** Sends the steps as a second member on a separate connection. */
const byOther = (steps: readonly Step[]): Step[] =>
  steps.map((step) => ({
    ...step,
    name: `${step.name}, by the second member`,
    by: OTHER,
    fields: (m) => ({ ...step.fields(m), memberId: OTHER }),
  }));

const NOW_OR_NOT = { ...ONE, maxWaitMs: 0, minBytes: 0 };
/** Longer than the shortest record lock. */
const LOST_MS = 1500;

const twoMembers: Step[] = [
  alter(
    'group configs, short locks and two deliveries',
    [
      { name: 'share.record.lock.duration.ms', configOperation: 0, value: '1000' },
      { name: 'share.delivery.count.limit', configOperation: 0, value: '2' },
    ],
    shareSettings,
  ),
  produce('for two members', () => batch(['j', 'k']), { topic: shareTopic }),
  take('the first of two', 0, [], ONE),
  ...byOther([take('the second of two', 0, [], ONE), take('no third', 1, [], NOW_OR_NOT)]),
  say('release the first', 1, [[9, 9, RELEASE]]),
  ...byOther([take('the released record', 2, [], ONE), say('its acquired records', 3, [[9, 10, ACCEPT]])]),
  say('a record that the other member accepted', 2, [[9, 9, ACCEPT]]),
  produce('for lock expiry', () => batch(['l']), { topic: shareTopic }),
  { ...take('and let the lock expire', 3, [], ONE), settleMs: LOST_MS },
  say('too late', 4, [[11, 11, ACCEPT]]),
  ...byOther([
    take('the record whose lock expired', 4, [], ONE),
    say('release it again', 5, [[11, 11, RELEASE]]),
  ]),
  take('nothing, because the delivery limit is reached', 5, [], NOW_OR_NOT),
  say('close the session', -1, []),
  ...byOther([say('close the session', -1, [])]),
];

export const shareRecords: readonly Step[] = [...oneMember, ...twoMembers];
