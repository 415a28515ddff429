import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { EncodeError } from '../src/protocol-error.ts';
import { Reader } from '../src/reader.ts';
import { Writer } from '../src/writer.ts';
import { type CodecUnderTest, loadGeneratedCodecs } from '../test-support/generated-codecs.ts';
import { interpretDecode, interpretEncode, type StructValue } from '../test-support/interpreter.ts';
import { randomBelow, randomMessage } from '../test-support/random-message.ts';

/** The number of random messages per message type and version. */
const RUNS = 12;

const codecs = await loadGeneratedCodecs();

function encode({ codec }: CodecUnderTest, message: StructValue, version: number): Uint8Array {
  const writer = new Writer(64);
  codec.encode(writer, message, version);
  assert.equal(writer.length, Buffer.concat(writer.finish()).length);
  const secondWriter = new Writer();
  codec.encode(secondWriter, message, version);
  return secondWriter.toBytes();
}

function decode({ codec }: CodecUnderTest, bytes: Uint8Array, version: number): StructValue {
  const reader = new Reader(bytes);
  const message = codec.decode(reader, version);
  reader.expectEnd();
  return message;
}

/** Converts byte arrays to hex, so that Buffer and Uint8Array compare by content. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('hex');
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, plain(item)]));
}

for (const subject of codecs) {
  test(`${subject.codec.name}: generated codec and interpreter agree in every version`, () => {
    for (const version of subject.versions) {
      fc.assert(
        fc.property(fc.integer(), (seed) => {
          const message = randomMessage(subject.message, version, randomBelow(seed));
          const bytes = encode(subject, message, version);
          assert.deepEqual(Buffer.from(bytes), interpretEncode(subject.message, message, version));
          const decoded = decode(subject, bytes, version);
          assert.deepEqual(plain(decoded), plain(interpretDecode(subject.message, bytes, version)));
          assert.deepEqual(encode(subject, decoded, version), bytes);
        }),
        { numRuns: RUNS },
      );
    }
  });
}

test('the codecs and the interpreter reject the same values for each version', () => {
  let rejected = 0;
  for (const subject of codecs) {
    for (const version of subject.versions) {
      for (let seed = 0; seed < 6; seed++) {
        const message = randomMessage(subject.message, version, randomBelow(seed * 7919 + version), true);
        let expected: Buffer | undefined;
        try {
          expected = interpretEncode(subject.message, message, version);
        } catch {
          rejected++;
        }
        if (expected === undefined) assert.throws(() => encode(subject, message, version), EncodeError);
        else assert.deepEqual(Buffer.from(encode(subject, message, version)), expected);
      }
    }
  }
  assert.ok(rejected > 100, `${rejected} rejected`);
});

test('a new message has the schema defaults', async () => {
  const { newFetchRequest } = await import('../src/generated/fetch.ts');
  const { newOffsetCommitRequest } = await import('../src/generated/offset-commit.ts');
  assert.deepEqual(
    { ...newFetchRequest({ maxWaitMs: 5 }) },
    {
      clusterId: null,
      replicaId: -1,
      replicaState: { replicaId: -1, replicaEpoch: -1 },
      maxWaitMs: 5,
      minBytes: 0,
      maxBytes: 0x7fffffff,
      isolationLevel: 0,
      sessionId: 0,
      sessionEpoch: -1,
      topics: [],
      forgottenTopicsData: [],
      rackId: '',
    },
  );
  assert.equal(newOffsetCommitRequest().generationIdOrMemberEpoch, -1);
});
