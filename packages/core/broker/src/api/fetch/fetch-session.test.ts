import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import {
  type FetchRequest,
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
  newForgottenTopic,
} from '@moldau/protocol/messages/fetch';
import { SeededRandom } from '@moldau/runtime/simulated';
import {
  type FetchSession,
  FetchSessionCache,
  MAX_SESSIONS_PER_CONNECTION,
  SESSION_EVICTION_MS,
  type SessionOwner,
} from './fetch-session.ts';
import { FetchTargets } from './fetch-targets.ts';

const ID = Uint8Array.from({ length: 16 }, (_, i) => i + 1);
const VERSION = 13;

function request(offsets: Record<number, number>, extra: Partial<FetchRequest> = {}): FetchRequest {
  const partitions = Object.entries(offsets).map(([partition, fetchOffset]) =>
    newFetchPartition({ partition: Number(partition), fetchOffset, partitionMaxBytes: 1000 }),
  );
  return newFetchRequest({
    topics: partitions.length === 0 ? [] : [newFetchTopic({ topicId: ID, partitions })],
    ...extra,
  });
}

const noYield = () => undefined;

async function toTargets(fetchRequest: FetchRequest): Promise<FetchTargets> {
  const targets = new FetchTargets();
  await targets.update(fetchRequest, VERSION, noYield);
  return targets;
}

/** Creates targets for this many partitions. */
const targetsWithPartitions = (partitions: number): Promise<FetchTargets> =>
  toTargets(request(Object.fromEntries(Array.from({ length: partitions }, (_, i) => [i, 0]))));

class Owner implements SessionOwner {
  principal = 'ada';
  readonly clientHost = '/host';
  readonly connection = {};
  readonly callbacks = new Set<() => void>();
  onClosed(callback: () => void): () => void {
    this.callbacks.add(callback);
    return () => this.callbacks.delete(callback);
  }
  close(): void {
    for (const callback of this.callbacks) callback();
  }
}

function newCache(slots = 2, maxPartitions = 1000) {
  return new FetchSessionCache({ slots, maxPartitions }, new SeededRandom(1));
}

async function newSession(
  cache: FetchSessionCache,
  offsets: Record<number, number>,
  nowMs = 0,
): Promise<FetchSession> {
  const session = cache.create(true, await toTargets(request(offsets)), nowMs, new Owner());
  assert.ok(session);
  return session;
}

test('an incremental fetch updates, adds and removes partitions', async () => {
  const session = await newSession(newCache(), { 0: 10, 1: 20, 2: 30 });
  const forgotten = [newForgottenTopic({ topicId: ID, partitions: [2] })];
  const update = request({ 1: 25, 3: 0 }, { sessionEpoch: 1, forgottenTopicsData: forgotten });
  assert.equal(session.accept(update, VERSION, 0), ErrorCode.NONE);
  await session.targets.update(update, VERSION, noYield);
  await session.targets.removeForgotten(update, VERSION, noYield);
  assert.deepEqual(
    [...session.targets].map((t) => [t.index, t.fetchOffset]),
    [
      [0, 10],
      [1, 25],
      [3, 0],
    ],
  );
});

test('each epoch is accepted once and in order, and a session cannot switch from topic IDs to names', async () => {
  const session = await newSession(newCache(), { 0: 0 });
  assert.equal(
    session.accept(request({}, { sessionEpoch: 2 }), VERSION, 0),
    ErrorCode.INVALID_FETCH_SESSION_EPOCH,
  );
  assert.equal(session.accept(request({}, { sessionEpoch: 1 }), VERSION, 0), ErrorCode.NONE);
  assert.equal(
    session.accept(request({}, { sessionEpoch: 1 }), VERSION, 0),
    ErrorCode.INVALID_FETCH_SESSION_EPOCH,
  );
  assert.equal(
    session.accept(request({}, { sessionEpoch: 2 }), 12, 0),
    ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR,
  );
});

test('rotate moves a partition to the back', async () => {
  const session = await newSession(newCache(), { 0: 0, 1: 0, 2: 0 });
  const [first] = session.targets;
  assert.ok(first);
  session.targets.changes.rotate(first);
  assert.deepEqual(
    session.targets.changes.active().map((t) => t.index),
    [1, 2, 0],
  );
});

test('a full cache evicts a session only if it is idle, or old and smaller than the new one', async () => {
  const cache = newCache(2);
  const old = await newSession(cache, { 0: 0 }, 0);
  const used = await newSession(cache, { 0: 0 }, 0);
  const owner = new Owner();
  assert.equal(cache.create(true, await targetsWithPartitions(1), 1000, owner), undefined);
  old.lastUsedMs = SESSION_EVICTION_MS;
  cache.touch(used, new Owner());
  const later = SESSION_EVICTION_MS + 1;
  assert.equal(cache.create(true, await targetsWithPartitions(1), later, owner), undefined);
  assert.ok(cache.create(true, await targetsWithPartitions(2), later, owner));
  assert.equal(cache.get(old.id), undefined);
  assert.equal(cache.get(used.id), used);
  assert.equal(cache.size, 2);
});

test('a session is removed when the connection that last used it closes', async () => {
  const cache = newCache(10);
  const [first, second] = [new Owner(), new Owner()];
  const session = cache.create(true, await targetsWithPartitions(5), 0, first);
  assert.ok(session);
  cache.touch(session, second);
  first.close();
  assert.deepEqual([cache.size, cache.partitions], [1, 5]);
  second.close();
  assert.deepEqual([cache.size, cache.partitions, first.callbacks.size], [0, 0, 0]);
});

test('the partition limit evicts only larger sessions, and one session may use at most a quarter', async () => {
  const cache = newCache(100, 1000);
  const large: (FetchSession | undefined)[] = [];
  for (let i = 0; i < 4; i++)
    large.push(cache.create(true, await targetsWithPartitions(250), 0, new Owner()));
  assert.ok(large.every((session) => session !== undefined));
  assert.equal(cache.create(true, await targetsWithPartitions(250), 0, new Owner()), undefined);
  assert.equal(newCache(100, 1000).create(true, await targetsWithPartitions(251), 0, new Owner()), undefined);
  const small = await newSession(cache, { 0: 0 });
  assert.deepEqual([cache.size, cache.partitions], [4, 751]);
  // A session that grows is recounted.
  const growing = request(Object.fromEntries(Array.from({ length: 249 }, (_, i) => [i, 0])));
  await small.targets.update(growing, VERSION, noYield);
  cache.touch(small, new Owner());
  assert.equal(cache.partitions, 999);
  await small.targets.update(request({ 300: 0, 301: 0 }), VERSION, noYield);
  cache.touch(small, new Owner());
  assert.deepEqual([cache.get(small.id), cache.partitions], [undefined, 750]);
});

test('a connection that exceeds its session limit loses its oldest session', async () => {
  const cache = newCache(100);
  const owner = new Owner();
  const ids: number[] = [];
  for (let i = 0; i <= MAX_SESSIONS_PER_CONNECTION; i++)
    ids.push(cache.create(true, await targetsWithPartitions(1), 0, owner)!.id);
  assert.equal(cache.size, MAX_SESSIONS_PER_CONNECTION);
  assert.equal(cache.get(ids[0]!), undefined);
});

test('a principal that fills the cache from many connections loses a session to another principal', async () => {
  const cache = new FetchSessionCache({ slots: 4, maxPartitions: 1000 }, new SeededRandom(1));
  const open = async (principal: string): Promise<boolean> =>
    cache.create(true, await targetsWithPartitions(1), 0, Object.assign(new Owner(), { principal })) !==
    undefined;
  for (let slot = 0; slot < 4; slot++) await open('eve');
  assert.deepEqual([await open('eve'), await open('bob'), await open('eve')], [false, true, false]);
  assert.equal(cache.size, 4);
});
