import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyChange, emptyImage } from '../../metadata-image/apply-change.ts';
import type { QuotaEntity } from '../../metadata-image/client-quota-entity.ts';
import { ClientQuotas } from './client-quotas.ts';

const CLIENT = { principal: 'ANONYMOUS', clientId: 'c' };

class Fixture {
  image = emptyImage();
  readonly quotas = new ClientQuotas(() => this.image, { count: 11, sizeMs: 1000 }, 1e6);

  set(entity: QuotaEntity, values: Readonly<Record<string, number | null>>): void {
    this.image = applyChange(this.image, { kind: 'client-quotas-changed', entity, values });
    assert.equal(this.quotas.active, this.image.clientQuotas.size > 0);
  }
}

describe('ClientQuotas', () => {
  it('is inactive without quotas', () => {
    const fixture = new Fixture();
    assert.equal(fixture.quotas.active, false);
    fixture.set({ user: 'u' }, { producer_byte_rate: 1 });
    assert.equal(fixture.quotas.active, true);
    fixture.set({ user: 'u' }, { producer_byte_rate: null });
    assert.equal(fixture.quotas.active, false);
  });

  it('throttles a producer in proportion to its excess', () => {
    const fixture = new Fixture();
    fixture.set({ 'client-id': 'c' }, { producer_byte_rate: 1000 });
    assert.equal(fixture.quotas.recordProduce(CLIENT, 10_000, 0), 0);
    assert.equal(fixture.quotas.recordProduce(CLIENT, 500, 0), 500);
    assert.equal(fixture.quotas.recordProduce({ ...CLIENT, clientId: 'd' }, 1e9, 0), 0);
    assert.equal(fixture.quotas.recordFetch(CLIENT, 1e9, 0), 0);
  });

  it('measures clients that share a limit together', () => {
    const fixture = new Fixture();
    fixture.set({ user: null }, { producer_byte_rate: 1000 });
    assert.equal(fixture.quotas.recordProduce(CLIENT, 10_000, 0), 0);
    assert.equal(fixture.quotas.recordProduce({ ...CLIENT, clientId: 'd' }, 1000, 0), 1000);
    assert.equal(fixture.quotas.recordProduce({ principal: 'other', clientId: 'd' }, 1000, 0), 0);
  });

  it('applies a changed quota from the next request', () => {
    const fixture = new Fixture();
    fixture.set({ 'client-id': 'c' }, { producer_byte_rate: 1000 });
    assert.equal(fixture.quotas.recordProduce(CLIENT, 10_000, 0), 0);
    fixture.set({ 'client-id': 'c' }, { producer_byte_rate: 500 });
    assert.equal(fixture.quotas.recordProduce(CLIENT, 0, 0), 10_000);
    fixture.set({ 'client-id': 'c' }, { producer_byte_rate: 5000 });
    assert.equal(fixture.quotas.recordProduce(CLIENT, 0, 0), 0);
  });

  it('does not count a fetch response that was not sent', () => {
    const fixture = new Fixture();
    fixture.set({ 'client-id': 'c' }, { consumer_byte_rate: 1000 });
    assert.equal(fixture.quotas.maxFetchBytes(CLIENT), 10_000);
    assert.equal(fixture.quotas.maxFetchBytes({ ...CLIENT, clientId: 'd' }), Number.POSITIVE_INFINITY);
    assert.equal(fixture.quotas.recordFetch(CLIENT, 9000, 0), 0);
    assert.equal(fixture.quotas.recordFetch(CLIENT, 2000, 0), 1000);
    fixture.quotas.unrecordFetch(CLIENT, 2000, 0);
    assert.equal(fixture.quotas.recordFetch(CLIENT, 1000, 0), 0);
  });

  it('lets an idle client fetch an oversized batch and throttles it afterwards', () => {
    const fixture = new Fixture();
    fixture.set({ 'client-id': 'c' }, { consumer_byte_rate: 1000 });
    assert.equal(fixture.quotas.recordFetch(CLIENT, 50_000, 0), 0);
    assert.equal(fixture.quotas.recordFetch(CLIENT, 50_000, 0), 90_000);
    fixture.quotas.unrecordFetch(CLIENT, 50_000, 0);
    assert.equal(fixture.quotas.recordFetch(CLIENT, 0, 0), 40_000);
    assert.equal(fixture.quotas.recordFetch(CLIENT, 50_000, 40_000), 0);
  });

  it('throttles request time for at most one window', () => {
    const fixture = new Fixture();
    fixture.set({ 'client-id': 'c' }, { request_percentage: 1 });
    // 100 ms in ten seconds is one percent.
    assert.equal(fixture.quotas.recordRequestTime(CLIENT, 100, 0), 0);
    assert.equal(fixture.quotas.recordRequestTime(CLIENT, 5, 0), 500);
    fixture.quotas.recordRequestTimeUnthrottled(CLIENT, 1000, 0);
    assert.equal(fixture.quotas.recordRequestTime(CLIENT, 0, 0), 1000);
  });

  it('limits the connection rate per address and does not count rejected connections', () => {
    const fixture = new Fixture();
    fixture.set({ ip: '10.0.0.1' }, { connection_creation_rate: 2 });
    for (let i = 0; i < 20; i += 1) assert.equal(fixture.quotas.recordConnection('10.0.0.1', 0), 0);
    assert.equal(fixture.quotas.recordConnection('::ffff:10.0.0.1', 0), 500);
    assert.equal(fixture.quotas.recordConnection('10.0.0.1', 0), 500);
    assert.equal(fixture.quotas.recordConnection('10.0.0.2', 0), 0);
  });
});
