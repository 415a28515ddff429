import assert from 'node:assert/strict';
import { test } from 'node:test';

import fc from 'fast-check';
import {
  newFetchableTopicResponse,
  newFetchResponse,
  newPartitionData,
} from '@moldau/protocol/messages/fetch';

import { FetchSessionHandler, type SessionRequest, type PartitionToFetch } from './fetch-session.ts';

const ID_A = new Uint8Array(16).fill(1);
const ID_B = new Uint8Array(16).fill(2);

function toFetch(
  topic: string,
  partition: number,
  offset: number,
  topicId = ID_A,
): [string, PartitionToFetch] {
  return [`${topic}:${partition}`, { topic, topicId, partition, offset, leaderEpoch: 0, maxBytes: 100 }];
}

function next(
  session: FetchSessionHandler<PartitionToFetch>,
  active: Map<string, PartitionToFetch>,
  withIds: boolean,
): SessionRequest {
  session.prepare(active);
  return session.build(withIds);
}

function summarize({
  sessionId,
  sessionEpoch,
  topics,
  forgotten,
}: SessionRequest): Record<string, string | string[]> {
  return {
    at: `${sessionId}/${sessionEpoch}`,
    fetch: topics.flatMap(({ topic, partitions }) =>
      partitions.map(({ partition, fetchOffset }) => `${topic}-${partition}@${fetchOffset}`),
    ),
    forget: forgotten.flatMap(({ topic, partitions }) =>
      partitions.map((partition) => `${topic}-${partition}`),
    ),
  };
}

test('opens the session with a full request, then sends only changes', () => {
  const session = new FetchSessionHandler();
  const first = next(session, new Map([toFetch('t', 0, 0), toFetch('t', 1, 0)]), true);
  assert.deepEqual(summarize(first), { at: '0/0', fetch: ['t-0@0', 't-1@0'], forget: [] });
  session.handleResponse(7);
  const second = next(session, new Map([toFetch('t', 0, 5), toFetch('t', 1, 0)]), true);
  assert.deepEqual(summarize(second), { at: '7/1', fetch: ['t-0@5'], forget: [] });
  session.handleResponse(7);
  const third = next(session, new Map([toFetch('t', 0, 5)]), true);
  assert.deepEqual(summarize(third), { at: '7/2', fetch: [], forget: ['t-1'] });
});

test('asks again for the end offset of a partition that is assigned again', () => {
  const session = new FetchSessionHandler();
  const [key, partition] = toFetch('t', 0, 9);
  next(session, new Map([[key, partition]]), true);
  session.handleResponse(7);
  const request = next(session, new Map([[key, { ...partition, isEndUnknown: true }]]), true);
  assert.deepEqual(summarize(request), { at: '7/0', fetch: ['t-0@9'], forget: [] });
});

test('forgets a recreated topic and fetches it by its new id', () => {
  const session = new FetchSessionHandler();
  next(session, new Map([toFetch('t', 0, 9)]), true);
  session.handleResponse(7);
  const request = next(session, new Map([toFetch('t', 0, 0, ID_B)]), true);
  assert.deepEqual(request.forgotten[0]?.topicId, ID_A);
  assert.deepEqual(request.topics[0]?.topicId, ID_B);
});

test('sends a full request after an error or a lost response', () => {
  const session = new FetchSessionHandler();
  next(session, new Map([toFetch('t', 0, 0)]), true);
  session.handleResponse(7);
  next(session, new Map([toFetch('t', 0, 1)]), true);
  session.handleError();
  assert.deepEqual(summarize(next(session, new Map([toFetch('t', 0, 1)]), true)), {
    at: '7/0',
    fetch: ['t-0@1'],
    forget: [],
  });
  session.handleError('FETCH_SESSION_ID_NOT_FOUND');
  assert.deepEqual(summarize(next(session, new Map([toFetch('t', 0, 1)]), true)), {
    at: '0/0',
    fetch: ['t-0@1'],
    forget: [],
  });
});

test('sends full requests if the broker creates no session or topic ids are turned off', () => {
  const session = new FetchSessionHandler();
  next(session, new Map([toFetch('t', 0, 0)]), true);
  session.handleResponse(0);
  assert.deepEqual(summarize(next(session, new Map([toFetch('t', 0, 0)]), true)), {
    at: '0/0',
    fetch: ['t-0@0'],
    forget: [],
  });
  session.handleResponse(3);
  assert.equal(next(session, new Map([toFetch('t', 0, 0)]), false).sessionEpoch, 0);
  session.handleResponse(3);
  assert.equal(session.close()?.sessionEpoch, -1);
  assert.equal(session.close(), undefined);
});

/** The broker side of KIP-227. */
class Broker {
  readonly offsets = new Map<string, number>();

  fetch({ sessionEpoch, topics, forgotten }: SessionRequest): void {
    if (sessionEpoch === 0) this.offsets.clear();
    for (const { topic, partitions } of forgotten)
      for (const partitionIndex of partitions) this.offsets.delete(`${topic}:${partitionIndex}`);
    for (const { topic, partitions } of topics) {
      for (const { partition, fetchOffset } of partitions)
        this.offsets.set(`${topic}:${partition}`, fetchOffset);
    }
  }
}

test("property: the broker's session always matches the requested partitions, despite failures", () => {
  const step = fc.record({
    partitions: fc.uniqueArray(fc.tuple(fc.nat(5), fc.nat(3)), { selector: ([partition]) => partition }),
    outcome: fc.constantFrom('answered', 'answered', 'lost', 'error'),
  });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
      const session = new FetchSessionHandler();
      const broker = new Broker();
      for (const { partitions, outcome } of steps) {
        const map = new Map(partitions.map(([partition, offset]) => toFetch('t', partition, offset)));
        const request = next(session, map, true);
        // Whether or not a lost request reached the broker, the next one is a full fetch.
        if (outcome === 'answered') {
          broker.fetch(request);
          assert.deepEqual(broker.offsets, new Map([...map].map(([key, { offset }]) => [key, offset])));
          session.handleResponse(7);
        } else session.handleError(outcome === 'error' ? 'INVALID_FETCH_SESSION_EPOCH' : undefined);
      }
    }),
  );
});

test('property: skipping idle partitions yields the same requests as passing all partitions', () => {
  const step = fc.record({
    changes: fc.array(fc.tuple(fc.nat(5), fc.option(fc.nat(2))), { maxLength: 3 }),
    activatedLate: fc.nat(5),
    isLost: fc.constantFrom(false, false, true),
  });
  const sorted = (request: SessionRequest): string[][] =>
    Object.values(summarize(request)).map((field) => [field].flat().toSorted());
  fc.assert(
    fc.property(fc.array(step, { maxLength: 30, size: 'max' }), (steps) => {
      const [session, reference] = [new FetchSessionHandler(), new FetchSessionHandler()];
      const all = new Map<string, PartitionToFetch>();
      const activate = (key: string): unknown => session.idle.has(key) && session.markActive(key);
      for (const { changes, activatedLate, isLost } of steps) {
        for (const [partition, offset] of changes) {
          if (offset === null) all.delete(`t:${partition}`);
          else all.set(...toFetch('t', partition, offset));
          activate(`t:${partition}`);
        }
        session.prepare(new Map(all.entries().filter(([key]) => !session.idle.has(key))));
        for (const key of session.active.keys()) session.markIdle(key);
        activate(`t:${activatedLate}`);
        assert.deepEqual(sorted(session.build(true)), sorted(next(reference, new Map(all), true)));
        for (const each of [session, reference]) {
          if (isLost) each.handleError();
          else each.handleResponse(7);
        }
      }
    }),
  );
});

for (const change of [{ maxBytes: 200 }, { leaderEpoch: 1 }])
  test(`sends a partition again at the same offset with ${JSON.stringify(change)}`, () => {
    const session = new FetchSessionHandler();
    const [key, partition] = toFetch('t', 0, 9);
    next(session, new Map([[key, partition]]), true);
    session.handleResponse(7);
    const request = next(session, new Map([[key, { ...partition, ...change }]]), true);
    assert.deepEqual(summarize(request), { at: '7/1', fetch: ['t-0@9'], forget: [] });
  });

test('does not match the data of a deleted topic to the topic that has its name now', () => {
  const session = new FetchSessionHandler();
  const responses = [newFetchableTopicResponse({ topicId: ID_A, partitions: [newPartitionData()] })];
  const matches = [ID_A, ID_B].map((topicId) => {
    next(session, new Map([toFetch('t', 0, 0, topicId)]), true);
    return session.match(newFetchResponse({ responses })).size;
  });
  assert.deepEqual(matches, [1, 0]);
});
