import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyChanges, emptyImage } from './apply-change.ts';
import { decodeSnapshot, encodeSnapshot, encodeSnapshotChunks } from './snapshot.ts';

describe('an image snapshot', () => {
  it('round-trips the whole image', () => {
    const image = applyChanges(emptyImage(), [
      { kind: 'cluster-created', clusterId: 'c' },
      { kind: 'features-changed', levels: { 'transaction.version': 1, another: 3 } },
      {
        kind: 'client-quotas-changed',
        entity: { user: null, 'client-id': 'c' },
        values: { producer_byte_rate: 1, request_percentage: 0.5 },
      },
    ]);
    assert.deepEqual(decodeSnapshot(encodeSnapshot(image)), image);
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
