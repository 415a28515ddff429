import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '@moldau/runtime';
import { applyChange, emptyImage } from '../metadata-image/apply-change.ts';
import { ClientQuotas } from '../security/quotas/client-quotas.ts';
import { type RequestChannel, RunningRequest } from './running-request.ts';

/** A client with request_percentage=1, which allows 100 ms in the first ten seconds. */
class Fixture {
  nowMs = 0;
  readonly #clock = { monotonic: () => this.nowMs } as Clock;
  readonly #quotas: ClientQuotas;

  constructor() {
    const image = applyChange(emptyImage(), {
      kind: 'client-quotas-changed',
      entity: { user: 'ANONYMOUS' },
      values: { request_percentage: 1 },
    });
    this.#quotas = new ClientQuotas(() => image, { count: 11, sizeMs: 1000 }, 1e6);
    assert(this.#quotas.active);
  }

  request(measured = true): RunningRequest {
    return new RunningRequest(
      { frame: Buffer.alloc(10), memory: undefined },
      { principal: 'ANONYMOUS' } as RequestChannel,
      { apiVersion: 1, clientId: 'c' },
      this.#clock,
      measured ? this.#quotas : undefined,
    );
  }

  /** Runs one request and returns its throttle time. */
  run(handleMs: number, waitMs: number, encodeMs: number): number {
    const request = this.request();
    request.startWork();
    this.nowMs += handleMs;
    request.pauseWork();
    this.nowMs += waitMs;
    request.startWork();
    request.applyRequestQuota();
    this.nowMs += encodeMs;
    request.finishWork();
    return request.throttleMs;
  }
}

test('processing time counts towards the quota, and waiting time does not', () => {
  const fixture = new Fixture();
  assert.equal(fixture.run(50, 9000, 40), 0);
  assert.equal(fixture.run(5, 100, 0), 0);
  assert.ok(fixture.run(20, 0, 0) > 0);
});

test('response encoding time counts towards the next request', () => {
  const fixture = new Fixture();
  assert.equal(fixture.run(0, 0, 500), 0);
  assert.equal(fixture.run(0, 0, 0), 1000);
});

test('applyRequestQuota applies once, and the longest throttle time wins', () => {
  const fixture = new Fixture();
  const request = fixture.request();
  request.startWork();
  fixture.nowMs += 105;
  request.throttle(200);
  assert.ok(request.applyRequestQuota() > 400);
  assert.equal(request.applyRequestQuota(), 0);
  request.throttle(300);
  assert.ok(request.throttleMs > 400);
});

test('a request without a response is exempt', () => {
  const fixture = new Fixture();
  const request = fixture.request();
  request.startWork();
  fixture.nowMs += 1000;
  request.pauseWork();
  request.finishWork();
  assert.equal(fixture.run(50, 0, 0), 0);
});

test('nothing is measured without quotas', () => {
  const fixture = new Fixture();
  const request = fixture.request(false);
  request.startWork();
  fixture.nowMs += 5000;
  assert.equal(request.applyRequestQuota(), 0);
  assert.equal(request.throttleMs, 0);
});
