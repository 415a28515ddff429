import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from 'fast-check';
import { message, metricsData, text } from '../../../test-support/client-metrics.ts';
import { decodeMetrics, MAX_FIELDS_PER_PUSH, ProtobufError } from './otlp-metrics.ts';

const wrapped = (metric: Uint8Array): Uint8Array => message([1, message([2, message([2, metric])])]);

describe('decodeMetrics', () => {
  it('decodes gauges, totals and deltas, with sorted attributes', () => {
    const bytes = metricsData(
      { name: 'a', kind: 'gauge', value: 1.5, attributes: { z: '1', b: '2' } },
      { name: 'b', kind: 'total', value: 7 },
      { name: 'c', kind: 'delta', value: -0.25 },
    );
    assert.deepEqual(decodeMetrics(bytes, 10), {
      points: [
        {
          name: 'a',
          kind: 'gauge',
          attributes: [
            ['b', '2'],
            ['z', '1'],
          ],
          value: 1.5,
        },
        { name: 'b', kind: 'total', attributes: [], value: 7 },
        { name: 'c', kind: 'delta', attributes: [], value: -0.25 },
      ],
      skipped: 0,
    });
  });

  it('accepts integer values and a name that follows the values', () => {
    const integer = Buffer.from([(6 << 3) | 1, 0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]);
    const metric = message([5, message([1, integer])], [1, text('late')]);
    assert.deepEqual(decodeMetrics(wrapped(metric), 10).points, [
      { name: 'late', kind: 'gauge', attributes: [], value: -2 },
    ]);
  });

  it('rejects a message with too many fields at any depth', () => {
    const many = new Uint8Array(2 * MAX_FIELDS_PER_PUSH + 2);
    const fieldsWithTag = (tag: number) => many.map((_, i) => (i % 2 === 0 ? tag : 0));
    const attributes = message([5, message([1, fieldsWithTag(0x3a)])]);
    for (const bytes of [
      fieldsWithTag(0x0a),
      wrapped(fieldsWithTag(0x2a)),
      wrapped(message([9, fieldsWithTag(0x0a)])),
      wrapped(attributes),
    ])
      assert.throws(() => decodeMetrics(bytes, 10), ProtobufError);
  });

  it('counts histograms, empty points and excess points as skipped', () => {
    const histogram = message([1, text('h')], [9, message([1, message()], [1, message()])]);
    const empty = message([1, text('e')], [5, message([1, message()])]);
    const unrecorded = message(
      [1, text('u')],
      [5, message([1, message([4, { double: 1 }], [8, { varint: 1 }])])],
    );
    for (const [metric, skipped] of [
      [histogram, 2],
      [empty, 1],
      [unrecorded, 1],
    ] as const)
      assert.deepEqual(decodeMetrics(wrapped(metric), 10), { points: [], skipped });
    const three = ['a', 'b', 'c'].map((name) => ({ name, kind: 'gauge' as const, value: 1 }));
    const decoded = decodeMetrics(metricsData(...three), 2);
    assert.deepEqual([decoded.points.length, decoded.skipped], [2, 1]);
  });

  it('rejects a group, whose fields would bypass the limit, and a wrong wire type', () => {
    for (const bytes of [
      [0x1b, 0x08, 0x00, 0x1c],
      [0x08, 0x00],
    ])
      assert.throws(() => decodeMetrics(Uint8Array.from(bytes), 10), ProtobufError);
  });

  it('rejects a truncated message', () => {
    const bytes = metricsData({ name: 'a', kind: 'gauge', value: 1, attributes: { k: 'v' } });
    assert.throws(() => decodeMetrics(bytes.subarray(0, bytes.length - 1), 10), ProtobufError);
  });

  it('returns points or throws ProtobufError for arbitrary input', () => {
    const valid = metricsData({ name: 'a', kind: 'delta', value: 1, attributes: { k: 'v' } });
    const bytes = fc.oneof(
      fc.uint8Array({ maxLength: 200 }),
      fc
        .tuple(fc.nat(valid.length - 1), fc.nat(255))
        .map(([at, byte]) => Uint8Array.from(valid, (old, i) => (i === at ? byte : old))),
    );
    fc.assert(
      fc.property(bytes, (input) => {
        try {
          assert.ok(decodeMetrics(input, 5).points.length <= 5);
        } catch (error) {
          assert.ok(error instanceof ProtobufError, String(error));
        }
      }),
    );
  });
});
