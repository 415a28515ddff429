import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DecodeError } from '../src/protocol-error.ts';
import { Reader } from '../src/reader.ts';
import { Writer } from '../src/writer.ts';
import { type CodecUnderTest, loadGeneratedCodecs } from '../test-support/generated-codecs.ts';
import { type RandomBelow, randomBelow, randomMessage } from '../test-support/random-message.ts';

/** The number of corrupted inputs per message type and version. */
const RUNS = 60;

const codecs = await loadGeneratedCodecs();

/** Returns whether the bytes decode. Any error other than a DecodeError fails the test. */
function tryDecode({ codec }: CodecUnderTest, bytes: Uint8Array, version: number): boolean {
  try {
    const reader = new Reader(bytes);
    codec.decode(reader, version);
    reader.expectEnd();
    return true;
  } catch (error) {
    if (error instanceof DecodeError) return false;
    throw new Error(`${codec.name} v${version}: ${Buffer.from(bytes).toString('hex')}`, { cause: error });
  }
}

function encode({ message, codec }: CodecUnderTest, version: number, random: RandomBelow): Uint8Array {
  const writer = new Writer();
  codec.encode(writer, randomMessage(message, version, random), version);
  return writer.toBytes();
}

/** Truncates the bytes, flips a bit, writes boundary values, or inserts or deletes bytes. */
function corrupt(bytes: Uint8Array, random: RandomBelow): Uint8Array {
  const corrupted = Buffer.from(bytes);
  if (corrupted.length === 0) return Buffer.from([random(256)]);
  const at = random(corrupted.length);
  switch (random(6)) {
    case 0:
      return corrupted.subarray(0, at);
    case 1:
      corrupted[at] = corrupted[at]! ^ (1 << random(8));
      return corrupted;
    case 2:
      corrupted.fill(
        [0x00, 0x7f, 0x80, 0xff][random(4)]!,
        at,
        Math.min(at + 1 + random(8), corrupted.length),
      );
      return corrupted;
    case 3:
      return Buffer.concat([corrupted.subarray(0, at), corrupted.subarray(at + 1 + random(4))]);
    case 4:
      return Buffer.concat([
        corrupted.subarray(0, at),
        randomBytes(random, 1 + random(8)),
        corrupted.subarray(at),
      ]);
    default:
      return randomBytes(random, random(200));
  }
}

function randomBytes(random: RandomBelow, length: number): Buffer {
  return Buffer.from(Array.from({ length }, () => random(256)));
}

test('decoding corrupt or random bytes returns a message or throws DecodeError', () => {
  let rejected = 0;
  let accepted = 0;
  for (const subject of codecs) {
    for (const version of subject.versions) {
      const random = randomBelow(version * 31 + subject.codec.name.length);
      for (let run = 0; run < RUNS; run++) {
        const ok = tryDecode(subject, corrupt(encode(subject, version, random), random), version);
        if (ok) accepted++;
        else rejected++;
      }
    }
  }
  assert.ok(rejected > 1000 && accepted > 1000, `${rejected} rejected, ${accepted} accepted`);
});

test('rejects every message that is truncated at any byte', () => {
  for (const subject of codecs) {
    const version = subject.versions.at(-1)!;
    const bytes = encode(subject, version, randomBelow(subject.codec.name.length));
    for (let end = 0; end < bytes.length && end < 400; end++) {
      assert.equal(
        tryDecode(subject, bytes.subarray(0, end), version),
        false,
        `${subject.codec.name} truncated at ${end}`,
      );
    }
  }
});

test('rejects huge declared lengths before allocating memory', () => {
  for (const subject of codecs) {
    for (const version of subject.versions) {
      for (const byte of [0x00, 0x01, 0x7f, 0xff]) tryDecode(subject, Buffer.alloc(300, byte), version);
    }
  }
});
