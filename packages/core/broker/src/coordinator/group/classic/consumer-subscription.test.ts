import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import {
  consumerProtocolSubscription,
  newConsumerProtocolSubscription,
} from '@moldau/protocol/messages/records/consumer-protocol-subscription';
import { Writer } from '@moldau/protocol';
import { parseSubscribedTopics } from './classic-group.ts';

void test('parses the topics of every subscription version, including future ones', () => {
  const topics = fc.array(fc.string({ maxLength: 50 }).filter((topic) => topic.isWellFormed()));
  fc.assert(
    fc.property(
      topics,
      fc.integer({ min: 0, max: 3 }),
      fc.integer({ min: 0, max: 9 }),
      (names, version, claimed) => {
        const writer = new Writer();
        writer.int16(claimed, 'version');
        consumerProtocolSubscription.encode(
          writer,
          newConsumerProtocolSubscription({ topics: names }),
          version,
        );
        assert.deepEqual(parseSubscribedTopics(writer.toBytes()), names);
      },
    ),
  );
});

void test('returns undefined for malformed metadata and never throws', () => {
  assert.equal(parseSubscribedTopics(new Uint8Array(0)), undefined);
  assert.equal(
    parseSubscribedTopics(Uint8Array.of(0, 0, 0x7f, 0xff, 0xff, 0xff)),
    undefined,
    'the topic count exceeds the available bytes',
  );
  assert.equal(
    parseSubscribedTopics(Uint8Array.of(0, 0, 0, 0, 0, 1, 0, 1, 0xff)),
    undefined,
    'invalid UTF-8',
  );
  const longName = Buffer.concat([Uint8Array.of(0, 0, 0, 0, 0, 1, 0x10, 0x01), Buffer.alloc(0x1001, 't')]);
  assert.equal(parseSubscribedTopics(longName), undefined, 'a name of 4,097 bytes');
  fc.assert(fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => void parseSubscribedTopics(bytes)));
});
