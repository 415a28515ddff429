import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ApiKey, ErrorCode } from '@moldau/protocol';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import type { MetadataImage } from '../metadata-image/image.ts';
import { BROKER_PRINCIPAL } from './acls/access-control.ts';
import { Fence, FencedError } from './fence.ts';

const client = (principal: string, clientId: string) => ({
  principal,
  clientId,
  connection: { listener: 'L' },
});

const MOVED = { state: 'following', movedTo: [{ listener: 'L', nodeId: 1, host: 'other', port: 9092 }] };

function createFence() {
  const mirrors = new Map<string, object>();
  const scheduler = SimulatedScheduler.fromSeed(1);
  const image = () => ({ mirrors }) as unknown as MetadataImage;
  return { mirrors, scheduler, fence: new Fence(image, scheduler.clock, scheduler.random) };
}

test('refuses the writes of every client id and of the scheduler while the node is fenced', () => {
  const { fence, mirrors } = createFence();
  mirrors.set('m', { state: 'fenced' });
  for (const apiKey of [
    ApiKey.Produce,
    ApiKey.OffsetCommit,
    ApiKey.ShareFetch,
    ApiKey.EndTxn,
    ApiKey.CreateAcls,
    ApiKey.PurgeShareBacklog,
    ApiKey.UpdateJobs,
  ]) {
    const clients = ['shop', 'moldau-mirror', 'broker-1'].map((id) => client('admin', id));
    for (const each of [...clients, client(BROKER_PRINCIPAL, 'moldau-scheduler')]) {
      assert.equal(fence.mayRespond(apiKey, each), false);
      assert.equal(fence.admit(apiKey, each), 'refuse');
    }
  }
  assert.equal(fence.admit(ApiKey.Fetch, client('mirror', 'moldau-mirror-m')), 'serve');
});

test('lets no request overtake a refused one when the fence ends', () => {
  const { fence, mirrors } = createFence();
  const producer = client('ada', 'shop');
  mirrors.set('m', { state: 'fenced' });
  fence.admit(ApiKey.Produce, producer);
  mirrors.clear();
  assert.equal(fence.admit(ApiKey.Produce, producer), 'refuse');
  assert.equal(fence.admit(ApiKey.Produce, client('ada', 'shop')), 'serve');
});

test('accepts a permit once, and not after its expiry', () => {
  const { fence } = createFence();
  const scope = { name: 'm', dryRun: false };
  const permit = fence.issuePermit(scope, 1000);
  assert.deepEqual(
    [fence.usePermit(scope, permit)?.text, fence.usePermit(scope, permit)],
    [permit, undefined],
  );
  assert.equal(fence.usePermit(scope, fence.issuePermit(scope, 0)), undefined);
  fence.issuePermit(scope, 1000);
  assert.equal(fence.usePermit(scope, permit), undefined);
});

test('drops the response to a commit that ends after the node has moved', () => {
  const { fence, mirrors } = createFence();
  const consumer = client('ada', 'shop');
  for (const apiKey of [ApiKey.OffsetCommit, ApiKey.EndTxn]) {
    mirrors.clear();
    assert.equal(fence.admit(apiKey, consumer), 'serve');
    mirrors.set('m', MOVED);
    assert.equal(fence.mayRespond(apiKey, consumer), false);
  }
});

for (const mirror of [{ state: 'fenced' }, MOVED])
  test(`refuses a coordinator's requests with an error while the mirror is ${mirror.state}`, async () => {
    const { fence, mirrors, scheduler } = createFence();
    const member = client('ada', 'shop');
    mirrors.set('m', mirror);
    for (const apiKey of [ApiKey.JoinGroup, ApiKey.SyncGroup, ApiKey.Heartbeat, ApiKey.EndTxn]) {
      assert.equal(fence.admit(apiKey, member), 'refuse');
      const response = await scheduler.run(fence.refuse(apiKey, { memberId: '' }));
      assert.partialDeepStrictEqual(response, { errorCode: ErrorCode.NOT_COORDINATOR });
    }
    assert.partialDeepStrictEqual(
      await scheduler.run(fence.refuse(ApiKey.FindCoordinator, { coordinatorKeys: ['g'] })),
      { coordinators: [{ key: 'g', errorCode: ErrorCode.COORDINATOR_NOT_AVAILABLE }] },
    );
    await assert.rejects(scheduler.run(fence.refuse(ApiKey.ListOffsets, {})), FencedError);

    // The connection has stayed open, so it must work again if the switch is cancelled.
    mirrors.clear();
    assert.equal(fence.admit(ApiKey.Heartbeat, member), 'serve');
  });

test('lets a producer or a consumer ask for metadata on its connection once the node has moved', async () => {
  const { fence, mirrors, scheduler } = createFence();
  const kcat = client('ada', 'rdkafka');
  const produce = { acks: -1, topicData: [{ name: 't', partitionData: [{ index: 0 }] }] };
  const fetch = { sessionId: 0, topics: [{ topic: 't', partitions: [{ partition: 0 }] }] };
  const refuse = (apiKey: number, request: object) => scheduler.run(fence.refuse(apiKey, request));
  mirrors.set('m', { state: 'fenced' });
  assert.equal(fence.admit(ApiKey.Produce, kcat), 'refuse');
  await assert.rejects(refuse(ApiKey.Produce, produce), FencedError);

  mirrors.set('m', MOVED);
  const errors = [{ errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER }];
  assert.partialDeepStrictEqual(await refuse(ApiKey.Produce, produce), {
    responses: [{ partitionResponses: errors }],
  });
  assert.partialDeepStrictEqual(await refuse(ApiKey.Fetch, fetch), { responses: [{ partitions: errors }] });
  assert.equal(fence.admit(ApiKey.Metadata, kcat), 'redirect');
  await assert.rejects(refuse(ApiKey.Produce, { ...produce, acks: 0 }), FencedError);
  await assert.rejects(refuse(ApiKey.Fetch, { sessionId: 7, topics: [] }), FencedError);
});
