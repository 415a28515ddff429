import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planTransforms } from '@moldau/connect/test-support/internals';
import { RejectedEvents } from './rejected-events.ts';

const ROUTER = { 'transforms.route.type': 'io.debezium.transforms.outbox.EventRouter' };
const MASK = { 'transforms.mask.type': 'MaskField$Value', 'transforms.mask.fields': 'card' };

/** Returns the text of all that the topic receives. */
function reject(transforms: readonly string[], mode: string, isSecret = false): string {
  const chain = planTransforms(
    { transforms, predicates: [] },
    { ...ROUTER, ...MASK },
    { connector: 'c' } as never,
    [],
  )!;
  const config = { rejectedTopic: 'r', configs: { 'event.processing.failure.handling.mode': mode } };
  const rejected = new RejectedEvents(
    config as never,
    { onRejectedEvent() {} },
    { warn() {} } as never,
    chain,
  );
  const event = { lsn: 1, origin: 'outbox', content: Buffer.from('card 4111'), isSecret };
  const [record] = rejected.setUntransformedAside(event, '4111 is invalid');
  return Buffer.from(record!.value as Uint8Array).toString() + JSON.stringify(record!.headers);
}

test('keeps the values of a rejected event only if no transform hides a field', () => {
  assert.match(reject(['route'], 'warn'), /card 4111/);
  assert.throws(() => reject(['route', 'mask'], 'fail'), /cannot be published/);
  assert.throws(() => reject(['route', 'mask'], 'warn'), /of outbox .* would reveal the fields/);
  assert.doesNotMatch(reject(['route', 'mask'], 'skip'), /4111/);
});

test('keeps no value that a rule would have encrypted, and drops it only with skip', () => {
  for (const mode of ['warn', 'fail'])
    assert.throws(() => reject(['route'], mode, true), /r would reveal it too/);
  assert.doesNotMatch(reject(['route'], 'skip', true), /card/);
});
