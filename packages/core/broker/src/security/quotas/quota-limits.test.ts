import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import type { QuotaEntity } from '../../metadata-image/client-quota-entity.ts';
import { QuotaLimits } from './quota-limits.ts';

/** Entities in order of precedence. */
const ORDER: readonly QuotaEntity[] = [
  { user: 'u', 'client-id': 'c' },
  { user: 'u', 'client-id': null },
  { user: 'u' },
  { user: null, 'client-id': 'c' },
  { user: null, 'client-id': null },
  { user: null },
  { 'client-id': 'c' },
  { 'client-id': null },
];

function createLimits(quotas: readonly (readonly [QuotaEntity, number])[]): QuotaLimits {
  return new QuotaLimits(
    applyChanges(
      emptyImage(),
      quotas.map(([entity, rate]) => ({
        kind: 'client-quotas-changed' as const,
        entity,
        values: entity.ip === undefined ? { producer_byte_rate: rate } : { connection_creation_rate: rate },
      })),
    ).clientQuotas,
  );
}

const find = (limits: QuotaLimits, principal: string, clientId: string) =>
  limits.find('producer_byte_rate', { principal, clientId });

describe('QuotaLimits.find', () => {
  it('returns the most specific quota', () => {
    for (let first = 0; first < ORDER.length; first += 1) {
      const limits = createLimits(ORDER.slice(first).map((entity, i) => [entity, first + i + 1]));
      assert.equal(find(limits, 'u', 'c')?.limit, first + 1, `without the first ${first}`);
    }
    assert.equal(find(createLimits([]), 'u', 'c'), undefined);
  });

  it('does not apply a quota to other clients', () => {
    const limits = createLimits([
      [{ user: 'u', 'client-id': 'c' }, 1],
      [{ 'client-id': 'x' }, 2],
      [{ user: 'w' }, 3],
    ]);
    assert.equal(find(limits, 'u', 'd'), undefined);
    assert.equal(find(limits, 'v', 'c'), undefined);
    assert.equal(find(limits, 'v', 'x')?.limit, 2);
    assert.equal(find(limits, 'w', 'x')?.limit, 3);
    assert.equal(limits.find('consumer_byte_rate', { principal: 'u', clientId: 'c' }), undefined);
  });

  it('shares a limit by user, client ID or both, depending on the entity', () => {
    const both = createLimits([[{ user: null, 'client-id': null }, 1]]);
    assert.notEqual(find(both, 'u', 'c')?.sharingKey, find(both, 'u', 'd')?.sharingKey);
    assert.notEqual(find(both, 'u', 'c')?.sharingKey, find(both, 'v', 'c')?.sharingKey);
    assert.notEqual(find(both, 'ab', 'c')?.sharingKey, find(both, 'a', 'bc')?.sharingKey);
    const user = createLimits([[{ user: null }, 1]]);
    assert.equal(find(user, 'u', 'c')?.sharingKey, find(user, 'u', 'd')?.sharingKey);
    assert.notEqual(find(user, 'u', 'c')?.sharingKey, find(user, 'v', 'c')?.sharingKey);
    const client = createLimits([[{ 'client-id': null }, 1]]);
    assert.equal(find(client, 'u', 'c')?.sharingKey, find(client, 'v', 'c')?.sharingKey);
    assert.notEqual(find(client, 'u', 'c')?.sharingKey, find(client, 'u', 'd')?.sharingKey);
  });

  it('uses only user quotas for a connection without a client ID', () => {
    const limits = createLimits(ORDER.map((entity, i) => [entity, i + 1]));
    assert.equal(find(limits, 'u', '')?.limit, 3);
    assert.equal(find(limits, 'v', '')?.limit, 6);
    assert.equal(find(createLimits([[{ 'client-id': null }, 1]]), 'v', ''), undefined);
  });
});

describe('QuotaLimits.connectionRate', () => {
  it('returns the limit of the address, or else the default', () => {
    const limits = createLimits([
      [{ ip: '10.0.0.1' }, 5],
      [{ ip: '0:0:0:0:0:0:0:1' }, 6],
      [{ ip: null }, 7],
    ]);
    assert.equal(limits.connectionRate('10.0.0.1'), 5);
    assert.equal(limits.connectionRate('::ffff:10.0.0.1'), 5);
    assert.equal(limits.connectionRate('::1'), 6);
    assert.equal(limits.connectionRate('10.0.0.2'), 7);
    assert.equal(createLimits([]).connectionRate('10.0.0.1'), undefined);
  });
});
