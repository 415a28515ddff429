// Mutations that corrupt a valid frame. All functions are pure, given the random source.
import type { RandomBelow } from '../../packages/protocol/gen/random-message.ts';

/** Boundary values for length and count fields. */
const EDGES = [0, 1, -1, -2, 0x7f, 0x80, 0x7fff, 0x8000, 0x7fffffff, -0x80000000, 0x00ffffff, 100_000_000];

/** Offset after the length, API key, API version and correlation ID. */
const BODY_AT = 12;

type Mutation = (frame: Buffer, random: RandomBelow) => Buffer;

const mutations: readonly Mutation[] = [
  function flipBits(frame, random) {
    const spoiled = Buffer.from(frame);
    for (let count = 1 + random(8); count > 0; count--) {
      const at = 4 + random(Math.max(1, frame.length - 4));
      if (at < spoiled.length) spoiled[at]! ^= 1 << random(8);
    }
    return spoiled;
  },
  function overwriteWithEdge(frame, random) {
    const spoiled = Buffer.from(frame);
    const at = BODY_AT + random(Math.max(1, frame.length - BODY_AT - 4));
    if (at + 4 <= spoiled.length) spoiled.writeInt32BE(EDGES[random(EDGES.length)]!, at);
    return spoiled;
  },
  /** Inserts a five-byte varint, which decodes as a huge compact length. */
  function hugeVarint(frame, random) {
    const at = BODY_AT + random(Math.max(1, frame.length - BODY_AT));
    const huge = Buffer.from([0xff, 0xff, 0xff, 0xff, random(16)]);
    return withLength(Buffer.concat([frame.subarray(0, at), huge, frame.subarray(at)]));
  },
  /** Truncates the frame and adjusts its length, so that the message ends inside a field. */
  function truncate(frame, random) {
    return withLength(Buffer.from(frame.subarray(0, 4 + random(Math.max(1, frame.length - 4)))));
  },
  function append(frame, random) {
    return withLength(Buffer.concat([frame, randomBytes(random, 1 + random(100))]));
  },
  function otherVersion(frame, random) {
    const spoiled = Buffer.from(frame);
    if (spoiled.length >= 8) spoiled.writeInt16BE(random(2) === 0 ? random(24) : random(65536) - 32768, 6);
    return spoiled;
  },
  function otherApi(frame, random) {
    const spoiled = Buffer.from(frame);
    if (spoiled.length >= 6) spoiled.writeInt16BE(random(2) === 0 ? random(100) : random(65536) - 32768, 4);
    return spoiled;
  },
  /** Sets a wrong length, so that the broker misreads the boundary between this frame and the next. */
  function wrongLength(frame, random) {
    const spoiled = Buffer.from(frame);
    const lengths = [
      frame.length - 4 - 1 - random(8),
      frame.length - 4 + 1 + random(64),
      EDGES[random(EDGES.length)]!,
    ];
    spoiled.writeInt32BE(lengths[random(lengths.length)]! | 0, 0);
    return spoiled;
  },
  function repeatSlice(frame, random) {
    const from = BODY_AT + random(Math.max(1, frame.length - BODY_AT));
    const slice = frame.subarray(from, from + 1 + random(64));
    return withLength(
      Buffer.concat([
        frame.subarray(0, from),
        ...Array.from({ length: 1 + random(20) }, () => slice),
        frame.subarray(from),
      ]),
    );
  },
];

/** Returns a copy of `frame` with one to three mutations. */
export function mutateFrame(frame: Buffer, random: RandomBelow): Buffer {
  let spoiled = frame;
  for (let count = 1 + random(3); count > 0 && spoiled.length > 4; count--) {
    spoiled = mutations[random(mutations.length)]!(spoiled, random);
  }
  return spoiled;
}

export function randomBytes(random: RandomBelow, length: number): Buffer {
  const bytes = Buffer.alloc(length);
  for (let at = 0; at < length; at++) bytes[at] = random(256);
  return bytes;
}

function withLength(frame: Buffer): Buffer {
  const copy = Buffer.from(frame);
  if (copy.length >= 4) copy.writeInt32BE(copy.length - 4);
  return copy;
}
