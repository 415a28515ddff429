import assert from 'node:assert/strict';
import { test } from 'node:test';

import fc from 'fast-check';

import { FetchSession, type SessionRequest, type WantedPartition } from './fetch-session.ts';

const ID_A = new Uint8Array(16).fill(1);
const ID_B = new Uint8Array(16).fill(2);

function wanted(topic: string, partition: number, offset: number, topicId = ID_A): [string, WantedPartition] {
  return [`${topic}:${partition}`, { topic, topicId, partition, offset, leaderEpoch: 0, maxBytes: 100 }];
}

function told({ sessionId, sessionEpoch, topics, forgotten }: SessionRequest): unknown {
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
  const session = new FetchSession();
  const first = session.next(new Map([wanted('t', 0, 0), wanted('t', 1, 0)]), true);
  assert.deepEqual(told(first), { at: '0/0', fetch: ['t-0@0', 't-1@0'], forget: [] });
  session.answered(7);
  const second = session.next(new Map([wanted('t', 0, 5), wanted('t', 1, 0)]), true);
  assert.deepEqual(told(second), { at: '7/1', fetch: ['t-0@5'], forget: [] });
  session.answered(7);
  const third = session.next(new Map([wanted('t', 0, 5)]), true);
  assert.deepEqual(told(third), { at: '7/2', fetch: [], forget: ['t-1'] });
});

test('forgets a recreated topic and fetches it by its new id', () => {
  const session = new FetchSession();
  session.next(new Map([wanted('t', 0, 9)]), true);
  session.answered(7);
  const request = session.next(new Map([wanted('t', 0, 0, ID_B)]), true);
  assert.deepEqual(request.forgotten[0]?.topicId, ID_A);
  assert.deepEqual(request.topics[0]?.topicId, ID_B);
});

test('sends a full request after an error or a lost response', () => {
  const session = new FetchSession();
  session.next(new Map([wanted('t', 0, 0)]), true);
  session.answered(7);
  session.next(new Map([wanted('t', 0, 1)]), true);
  session.failed();
  assert.deepEqual(told(session.next(new Map([wanted('t', 0, 1)]), true)), {
    at: '7/0',
    fetch: ['t-0@1'],
    forget: [],
  });
  session.failed('FETCH_SESSION_ID_NOT_FOUND');
  assert.deepEqual(told(session.next(new Map([wanted('t', 0, 1)]), true)), {
    at: '0/0',
    fetch: ['t-0@1'],
    forget: [],
  });
});

test('sends full requests if the broker creates no session or topic ids are turned off', () => {
  const session = new FetchSession();
  session.next(new Map([wanted('t', 0, 0)]), true);
  session.answered(0);
  assert.deepEqual(told(session.next(new Map([wanted('t', 0, 0)]), true)), {
    at: '0/0',
    fetch: ['t-0@0'],
    forget: [],
  });
  session.answered(3);
  assert.equal(session.next(new Map([wanted('t', 0, 0)]), false).sessionEpoch, 0);
  session.answered(3);
  assert.equal(session.close()?.sessionEpoch, -1);
  assert.equal(session.close(), undefined);
});

/** The broker side of KIP-227. */
class Broker {
  readonly has = new Map<string, number>();

  fetch({ sessionEpoch, topics, forgotten }: SessionRequest): void {
    if (sessionEpoch === 0) this.has.clear();
    for (const { topic, partitions } of forgotten)
      for (const one of partitions) this.has.delete(`${topic}:${one}`);
    for (const { topic, partitions } of topics) {
      for (const { partition, fetchOffset } of partitions) this.has.set(`${topic}:${partition}`, fetchOffset);
    }
  }
}

test('property: the broker\'s session always matches the requested partitions, despite failures', () => {
  const step = fc.record({
    partitions: fc.uniqueArray(fc.tuple(fc.nat(5), fc.nat(3)), { selector: ([partition]) => partition }),
    outcome: fc.constantFrom('answered', 'answered', 'lost', 'error'),
  });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
      const session = new FetchSession();
      const broker = new Broker();
      for (const { partitions, outcome } of steps) {
        const map = new Map(partitions.map(([partition, offset]) => wanted('t', partition, offset)));
        const request = session.next(map, true);
        // Whether or not a lost request reached the broker, the next one is a full fetch.
        if (outcome === 'answered') {
          broker.fetch(request);
          assert.deepEqual(broker.has, new Map([...map].map(([key, { offset }]) => [key, offset])));
          session.answered(7);
        } else session.failed(outcome === 'error' ? 'INVALID_FETCH_SESSION_EPOCH' : undefined);
      }
    }),
  );
});
