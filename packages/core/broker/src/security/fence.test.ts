import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ApiKey } from '@moldau/protocol';
import { SeededRandom, SimulatedClock } from '@moldau/runtime/simulated';
import type { MetadataImage } from '../metadata-image/image.ts';
import { BROKER_PRINCIPAL } from './acls/access-control.ts';
import { Fence } from './fence.ts';

const client = (principal: string, clientId: string) => ({
  principal,
  clientId,
  connection: { listener: 'L' },
});

function createFence() {
  const mirrors = new Map<string, object>();
  return {
    mirrors,
    fence: new Fence(
      () => ({ mirrors }) as unknown as MetadataImage,
      new SimulatedClock(),
      new SeededRandom(1),
    ),
  };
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
