import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { testAcl } from '@moldau/protocol/test-support';
import { applyChanges, emptyImage } from './apply-change.ts';
import type { MetadataChange } from './change.ts';
import type { MetadataImage } from './image.ts';
import { decodeSnapshot, encodeSnapshot, encodeSnapshotChunks } from './snapshot.ts';

const TOPIC = {
  kind: 'topic-created',
  internal: false,
  partitions: [{ leader: 2, leaderEpoch: 7, replicas: [1, 2], isr: [2] }],
  configs: { 'retention.ms': '1' },
} as const;

/** Sets every field. A snapshot stores most entries unchanged, so these have only their keys. */
const CHANGES = [
  { kind: 'cluster-created', clusterId: 'c' },
  { kind: 'brokers-set', brokers: [{ id: 2, host: 'h', port: 1, rack: 'r' }] },
  { kind: 'producer-ids-allocated', next: 1000 },
  { kind: 'acls-changed', added: [], removed: [], protections: ['tls'] },
  { kind: 'owner-changed', epoch: 5, drill: 'replaced' },
  { ...TOPIC, name: 'a.b', id: 'live' },
  { ...TOPIC, name: '__consumer_offsets', id: 'internal', internal: true },
  { ...TOPIC, name: 'gone', id: 'deleted' },
  { kind: 'topic-deleted', name: 'gone', id: 'deleted' },
  { kind: 'deleted-topic-added', topic: { name: 'gone', id: 'deleted' } },
  { kind: 'undeletion-changed', name: 'a.b', undeletion: { step: 'done' } },
  { kind: 'mirrors-changed', sharedProducerIdsBelow: 9, lastFailoverMs: 8, entries: [['entry', 'm']] },
  { kind: 'mirrors-changed', mirrors: [['m', { name: 'm' }]], topics: [['a.b', { mirror: 'm' }]] },
  ...['broker', 'group', 'client-metrics'].map((resource) => ({
    kind: 'configs-changed',
    resource,
    name: '',
    configs: { [resource]: '1' },
  })),
  { kind: 'acls-changed', added: [testAcl()], removed: [] },
  {
    kind: 'scram-credentials-changed',
    added: [{ user: 'u', mechanism: 2 }],
    removed: [],
    startupUsers: ['u'],
  },
  { kind: 'static-passwords-overridden', overrides: [['u', 'removed']] },
  { kind: 'delegation-tokens-changed', added: [{ id: 'token' }], removed: [] },
  { kind: 'topic-keys-changed', keys: [['a.b', 'key']] },
  { kind: 'logouts-changed', added: [{ user: 'u' }], removed: [] },
  { kind: 'features-changed', levels: { 'transaction.version': 1, another: 3 } },
  {
    kind: 'client-quotas-changed',
    entity: { user: null, 'client-id': 'c' },
    values: { producer_byte_rate: 1, request_percentage: 0.5 },
  },
] as MetadataChange[];

describe('an image snapshot', () => {
  it('round-trips every field of the image', () => {
    const image = applyChanges(emptyImage(), CHANGES);
    const unset = Object.entries(emptyImage()).filter(([field, empty]) =>
      isDeepStrictEqual(image[field as keyof MetadataImage], empty),
    );
    assert.deepEqual(unset, [], 'add a change that sets these fields to CHANGES');
    assert.deepEqual(decodeSnapshot(encodeSnapshot(image)), image);
  });

  it('gives the same image as a full replay, whichever changes follow it', () => {
    const expected = applyChanges(emptyImage(), CHANGES);
    for (const count of CHANGES.keys()) {
      const snapshot = encodeSnapshot(applyChanges(emptyImage(), CHANGES.slice(0, count)));
      assert.deepEqual(
        applyChanges(decodeSnapshot(snapshot), CHANGES.slice(count)),
        expected,
        `after ${count}`,
      );
    }
  });

  it('is encoded in small chunks regardless of its size', () => {
    const configs = { 'consumer.session.timeout.ms': '50000' };
    const names = ['__proto__', ...Array.from({ length: 20_000 }, (_, index) => `그룹 ${index}`)];
    const image = applyChanges(
      emptyImage(),
      names.map((name) => ({ kind: 'configs-changed', resource: 'group', name, configs })),
    );
    const chunks = [...encodeSnapshotChunks(image)];
    assert(chunks.length > 4 && chunks.every(({ length }) => length < 200_000));
    assert.deepEqual(
      new Map(decodeSnapshot(Buffer.concat(chunks)).groupConfigs),
      new Map(image.groupConfigs),
    );
  });

  it('does not restore a removed feature', () => {
    const image = applyChanges(emptyImage(), [
      { kind: 'features-changed', levels: { 'transaction.version': 0 } },
    ]);
    assert.equal(decodeSnapshot(encodeSnapshot(image)).features.has('transaction.version'), false);
  });

  it('is rejected if it lacks a field', () => {
    const incomplete =
      '{"version":5,"clusterId":"c","nextProducerId":1000,"brokers":[],"topics":[],"configs":{"topic":{},"broker":{},"group":{}}}';
    assert.throws(() => decodeSnapshot(Buffer.from(incomplete)), /has no features/);
  });
});
