import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import type { Clock } from '@moldau/runtime';
import { applyChange, emptyImage } from '../../metadata-image/apply-change.ts';
import { MutationQuotas } from './mutation-quotas.ts';

const CLIENT = { principal: 'ANONYMOUS', clientId: 'c' };

/** Two partitions per second, with a burst of 22. */
function setUp(): { quotas: MutationQuotas; wait: (ms: number) => void } {
  let nowMs = 0;
  const image = applyChange(emptyImage(), {
    kind: 'client-quotas-changed',
    entity: { 'client-id': 'c' },
    values: { controller_mutation_rate: 2 },
  });
  const clock = { monotonic: () => nowMs } as Clock;
  return {
    quotas: new MutationQuotas(() => image, { count: 11, sizeMs: 1000 }, clock, 1e6),
    wait: (ms) => void (nowMs += ms),
  };
}

describe('MutationQuotas', () => {
  it('returns no quota for a client without one', () => {
    assert.equal(setUp().quotas.forRequest({ ...CLIENT, clientId: 'd' }, true), undefined);
  });

  it('in strict mode, allows one mutation over the limit and rejects more until the bucket recovers', () => {
    const { quotas, wait } = setUp();
    const first = quotas.forRequest(CLIENT, true);
    assert(first !== undefined);
    assert.equal(first.take(20), undefined);
    assert.equal(first.take(8), undefined);
    assert.equal(first.throttleMs, 0);
    assert.equal(first.take(1)?.errorCode, ErrorCode.THROTTLING_QUOTA_EXCEEDED);
    assert.equal(first.throttleMs, 3000);
    wait(2999);
    assert.equal(quotas.forRequest(CLIENT, true)?.take(1)?.errorCode, ErrorCode.THROTTLING_QUOTA_EXCEEDED);
    wait(1);
    assert.equal(quotas.forRequest(CLIENT, true)?.take(1), undefined);
  });

  it('in permissive mode, allows every mutation and throttles the client', () => {
    const { quotas } = setUp();
    const quota = quotas.forRequest(CLIENT, false);
    assert(quota !== undefined);
    assert.equal(quota.take(22), undefined);
    assert.equal(quota.throttleMs, 0);
    assert.equal(quota.take(10), undefined);
    assert.equal(quota.throttleMs, 5000);
  });

  it('counts a retried request once', () => {
    const { quotas } = setUp();
    const quota = quotas.forRequest(CLIENT, true);
    quota?.begin();
    quota?.take(30);
    quota?.take(1);
    quota?.begin();
    assert.equal(quota?.throttleMs, 0);
    assert.equal(quota?.take(22), undefined);
    assert.equal(quota?.take(1), undefined);
    assert.equal(quota?.take(1)?.errorCode, ErrorCode.THROTTLING_QUOTA_EXCEEDED);
  });

  it('stops limiting a client whose quota is removed', () => {
    const change = { kind: 'client-quotas-changed', entity: { 'client-id': 'c' } } as const;
    let image = applyChange(emptyImage(), { ...change, values: { controller_mutation_rate: 2 } });
    const clock = { monotonic: () => 0 } as Clock;
    const quotas = new MutationQuotas(() => image, { count: 11, sizeMs: 1000 }, clock, 1e6);
    assert.ok(quotas.forRequest(CLIENT, true));
    image = applyChange(image, { ...change, values: { controller_mutation_rate: null } });
    assert.equal(quotas.forRequest(CLIENT, true), undefined);
  });
});
