import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import {
  DeadLetterDraft,
  type FailedRecord,
  type FailureDescription,
  findOrigin,
  type RecordContent,
  redrive,
} from './dead-letter.ts';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const ORIGIN = { topic: 'orders', partition: 2, offset: 7 };
const CONTENT: RecordContent = { key: bytes('k'), value: bytes('v'), headers: [['trace', null]] };
const FAILURE: FailureDescription = {
  format: 'moldau',
  consumer: 'billing',
  reason: 'boom',
  details: { 'error.stack': 's'.repeat(5000) },
};

function failed(content: RecordContent, origin = ORIGIN): FailedRecord {
  const headers = Object.assign([...content.headers], { size: content.headers.length });
  return { ...origin, ...content, headers };
}

/** Returns the dead letter as a consumer reads it. */
function stored(draft: DeadLetterDraft): RecordContent {
  const { key, value, headers } = draft.build();
  return {
    key,
    value,
    headers: headers.map(([name, it]) => [name, typeof it === 'string' ? bytes(it) : it]),
  };
}

function storedHeaders(prefix: string, texts: Record<string, string> = {}): RecordContent['headers'] {
  const all = { topic: 'orders', partition: '2', offset: '7', ...texts };
  return Object.entries(all).map(([name, text]) => [prefix + name, bytes(text)]);
}

const header = (draft: DeadLetterDraft, name: string): unknown => new Map(draft.build().headers).get(name);

test('writes and reads the header names of the client, Kafka Connect and share groups', () => {
  for (const [format, headers] of [
    ['moldau', storedHeaders('moldau.dlt.', { group: 'billing', 'error.message': 'boom' })],
    [
      'kafka-connect',
      storedHeaders('__connect.errors.', { 'connector.name': 'billing', 'exception.message': 'boom' }),
    ],
    ['share-group', storedHeaders('__dlq.errors.', { group: 'billing', message: 'boom' })],
  ] as const) {
    const letter = stored(new DeadLetterDraft(failed(CONTENT), { ...FAILURE, format, details: {} }));
    assert.deepEqual(letter, { ...CONTENT, headers: [...CONTENT.headers, ...headers] });
    assert.deepEqual(findOrigin(letter), {
      ...ORIGIN,
      consumer: 'billing',
      reason: 'boom',
      isComplete: true,
    });
  }
});

test('a redrive returns exactly the record that failed last, or nothing', () => {
  const part = fc.option(fc.uint8Array({ maxLength: 2000, size: 'max' }));
  const headers = fc.array(fc.tuple(fc.string(), part), { maxLength: 2 });
  const failure = fc.record({
    format: fc.constantFrom('moldau', 'kafka-connect', 'share-group'),
    consumer: fc.option(fc.constantFrom('a', 'b'), { nil: undefined, freq: 2 }),
    maxBytes: fc.integer({ min: 0, max: 20_000 }),
    needsKey: fc.boolean(),
  });
  const failures = fc.array(failure, { minLength: 1, maxLength: 3 });
  fc.assert(
    fc.property(part, part, headers, failures, (key, value, ownHeaders, steps) => {
      let record: RecordContent = { key, value, headers: ownHeaders };
      for (const [offset, { format, consumer, ...limits }] of steps.entries()) {
        const draft = new DeadLetterDraft(failed(record, { ...ORIGIN, offset }), {
          ...FAILURE,
          format,
          consumer,
        });
        draft.fit(limits);
        const result = redrive(stored(draft));
        assert(result.state !== 'not-a-dead-letter');
        assert.deepEqual([result.origin.offset, result.origin.consumer], [offset, consumer ?? null]);
        if (result.state === 'complete') assert.deepEqual(result.record, record);
        record = stored(draft);
      }
    }),
  );
});

test('omits the details of the failure before a part of the record, and the largest part first', () => {
  const content = { ...CONTENT, key: bytes('k'.repeat(100)), value: bytes('v'.repeat(1000)) };
  const draft = new DeadLetterDraft(failed(content), FAILURE);
  const steps = [];
  while (draft.adaptTo('MESSAGE_TOO_LARGE'))
    if (header(draft, 'moldau.dlt.error.stack') === undefined)
      steps.push(header(draft, 'moldau.dlt.dropped'));
  assert.deepEqual(steps, [undefined, 'value', 'key,value', 'key,value,headers']);
  assert.deepEqual([draft.build().key, draft.build().value], [bytes('orders+2+7'), bytes('')]);
});

test('adds a key and removes the timestamp once each, and ignores other errors', () => {
  const draft = new DeadLetterDraft(failed({ ...CONTENT, key: null }), FAILURE, { timestamp: 5 });
  assert.equal(draft.adaptTo('TOPIC_AUTHORIZATION_FAILED'), false);
  assert.equal(draft.build().timestamp, 5);
  assert.deepEqual([draft.adaptTo('INVALID_TIMESTAMP'), draft.adaptTo('INVALID_TIMESTAMP')], [true, false]);
  assert.deepEqual([draft.build().timestamp, redrive(stored(draft)).state], [undefined, 'complete']);
  assert.deepEqual([draft.adaptTo('INVALID_RECORD'), draft.adaptTo('INVALID_RECORD')], [true, false]);
  assert.deepEqual([draft.build().key, redrive(stored(draft)).state], [bytes('orders+2+7'), 'incomplete']);
});

test('does not decode the headers of a record that has too many', () => {
  const headers = { size: 70_000, [Symbol.iterator]: () => assert.fail('the headers were decoded') };
  const draft = new DeadLetterDraft({ ...failed(CONTENT), headers }, undefined);
  draft.fit({ maxBytes: 0, needsKey: false });
  assert.deepEqual(draft.build().headers, [['moldau.dlt.dropped', 'value,headers']]);
});

test('recognizes each mark of an incomplete dead letter', () => {
  for (const letter of [
    { key: null, value: null, headers: storedHeaders('__dlq.errors.') },
    { ...CONTENT, headers: storedHeaders('__connect.errors.', { truncated: 'value: kept 1 of 9 bytes' }) },
    { ...CONTENT, headers: storedHeaders('moldau.dlt.', { dropped: 'headers,value' }) },
    {
      ...CONTENT,
      headers: [['moldau.dlt.dropped.headers', bytes('70000')] as const, ...storedHeaders('moldau.dlt.')],
    },
  ])
    assert.equal(redrive(letter).state, 'incomplete');
});

test('reads a single set of headers in any order', () => {
  const headers = storedHeaders('moldau.dlt.', { timestamp: '1000' }).toReversed();
  const result = redrive({ ...CONTENT, headers });
  assert(result.state === 'complete');
  assert.deepEqual([result.origin.offset, result.timestamp, result.record.headers], [7, 1000, []]);
});

test('a record with an invalid origin is not a dead letter', () => {
  for (const texts of [{ topic: '../x' }, { partition: '1'.repeat(10) }, { offset: '-1' }])
    assert.equal(findOrigin({ ...CONTENT, headers: storedHeaders('moldau.dlt.', texts) }), undefined);
  assert.equal(findOrigin(CONTENT), undefined);
});

test('addresses a redrive to its sink, unless the record never reached the topic', () => {
  const addressAt = (position: string) => {
    const texts = { 'connector.name': 'index', partition: position, offset: position };
    const result = redrive({ ...CONTENT, headers: storedHeaders('__connect.errors.', texts) });
    return result.state === 'complete' && result.address;
  };
  const headers = [
    ['moldau.redrive.for', new TextEncoder().encode('index')],
    ['moldau.redrive.offset', new TextEncoder().encode('2')],
  ];
  assert.deepEqual(addressAt('2'), { partition: 2, headers });
  assert.deepEqual(addressAt('-1'), { partition: undefined, headers: [] });
});
