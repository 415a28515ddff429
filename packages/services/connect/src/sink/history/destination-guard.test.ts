import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Claimant, Destination, Relation } from '../../api/destination-api.ts';
import { DestinationGuard } from './destination-guard.ts';

const { signal } = new AbortController();
const REJECTION = {
  name: 'NotOwnerError',
  message: /owns the index\. Use another\. .*"moldau apply --takeover"/,
};

/** `histories` has the partitions that have received records. */
function setUp(histories: readonly (string | undefined)[] = ['history']) {
  const state = { owner: undefined as string | undefined, writes: 0, exists: true };
  const destination: Destination = {
    name: 'the index',
    remedy: 'Use another.',
    readOwner: async () => state.owner,
    async replaceOwner(expected, text) {
      if (state.owner !== expected) return;
      state.owner = text;
      state.writes++;
    },
    readHistory: async (partition) => histories[partition],
    exists: async () => state.exists,
  };
  const createGuard = () => new DestinationGuard(() => [destination]);
  const claim = (claimant: Claimant) => createGuard().claim('clicks', claimant, signal);
  return { state, createGuard, claim };
}

function cluster(
  id: string,
  relation: Relation,
  more: Partial<Claimant> = {},
  topicId = `topic of ${id}`,
): Claimant {
  return {
    epoch: 0,
    readId: async () => id,
    describeTopic: async () => ({ id: topicId, partitions: 2 }),
    isMirrored: async () => false,
    compare: async () => relation,
    ...more,
  };
}

const PRODUCTION = cluster('production', 'intact');

void test('refuses an unrelated cluster without a write, whatever its owner epoch', async () => {
  for (const histories of [[], ['history']]) {
    const { state, claim } = setUp(histories);
    await claim(PRODUCTION);
    for (const epoch of [0, Date.UTC(2030, 0), undefined])
      await assert.rejects(claim(cluster('staging', 'unrelated', { epoch })), REJECTION);
    await claim(PRODUCTION);
    assert.equal(state.writes, 1);
  }
});

void test('the owner continues with a restored or a recreated topic', async () => {
  const { state, claim } = setUp();
  await claim(PRODUCTION);
  await claim(cluster('production', 'unrelated'));
  await claim(cluster('production', 'changed', { epoch: 7 }));
  assert.match(state.owner!, /"epoch":7/);
});

void test('only one of two clusters gets an empty destination', async () => {
  const { claim } = setUp([]);
  const results = await Promise.allSettled([claim(PRODUCTION), claim(cluster('staging', 'unrelated'))]);
  assert.deepEqual(
    results.map(({ status }) => status),
    ['fulfilled', 'rejected'],
  );
});

void test('the histories of an earlier release show the owner, in any partition', async () => {
  const { state, claim } = setUp([undefined, 'history']);
  await assert.rejects(claim(cluster('staging', 'unrelated')), REJECTION);
  await claim(cluster('production', 'changed'));
  assert.match(state.owner!, /"cluster":"production"/);
});

void test('a mirror continues once it is promoted, and its source does not return by itself', async () => {
  for (const histories of [[], ['history']]) {
    const { claim } = setUp(histories);
    const mirror = (more: Partial<Claimant>) => cluster('mirror', 'intact', more, 'topic of production');
    await claim(PRODUCTION);
    await assert.rejects(claim(mirror({ isMirrored: async () => true })), REJECTION);
    await claim(mirror({}));
    await assert.rejects(claim(PRODUCTION), REJECTION);
    await claim({ ...PRODUCTION, epoch: 7 });
    await assert.rejects(claim(mirror({})), REJECTION);
    await claim(mirror({ epoch: undefined }));
  }
});

void test('a promoted mirror that lacks records needs a takeover', async () => {
  const { claim } = setUp();
  await claim(PRODUCTION);
  for (const epoch of [0, undefined])
    await assert.rejects(claim(cluster('mirror', 'changed', { epoch })), REJECTION);
  await claim(cluster('mirror', 'changed', { epoch: 7 }));
});

void test('a new cluster gets a destination that was deleted, or that it takes over', async () => {
  const { state, createGuard, claim } = setUp();
  const laptop = cluster('laptop', 'unrelated');
  await claim(PRODUCTION);
  const [foreign] = await createGuard().findForeign('clicks', laptop, signal);
  assert.match(foreign!.reason, /with the id production/);
  await createGuard().takeOver('clicks', laptop, signal);
  await claim(laptop);
  await assert.rejects(claim(PRODUCTION), REJECTION);
  state.exists = false;
  await claim(cluster('another laptop', 'unrelated'));
});

void test('partitions wait for one claim, and repeat it if its partition was revoked', async () => {
  const { state, createGuard } = setUp();
  const guard = createGuard();
  const revoked = { ...PRODUCTION, readId: () => Promise.reject(new Error('revoked')) };
  const first = guard.claim('clicks', revoked, AbortSignal.abort());
  const others = [1, 2].map(() => guard.claim('clicks', PRODUCTION, signal));
  await assert.rejects(first, /revoked/);
  await Promise.all(others);
  assert.equal(state.writes, 1);
});

void test('an owner of another format fails the task', async () => {
  const { state, claim } = setUp();
  for (state.owner of ['{"format":2,"cluster":"production"}', 'null', '{'])
    await assert.rejects(claim(PRODUCTION), { name: 'ConnectorFailure', message: /Nothing was changed/ });
});
