// Mutations that corrupt a valid frame. All functions are pure, given the random source.
import type { RandomBelow } from '@moldau/protocol/test-support';

/** Boundary values for length and count fields. */
const BOUNDARY_VALUES = [
  0, 1, -1, -2, 0x7f, 0x80, 0x7fff, 0x8000, 0x7fffffff, -0x80000000, 0x00ffffff, 100_000_000,
];

/** Offset after the length, API key, API version and correlation ID. */
const BODY_OFFSET = 12;

type Mutation = (frame: Buffer, random: RandomBelow) => Buffer;

const mutations: readonly Mutation[] = [
  function flipBits(frame, random) {
    const mutated = Buffer.from(frame);
    for (let count = 1 + random(8); count > 0; count--) {
      const at = 4 + random(Math.max(1, frame.length - 4));
      if (at < mutated.length) mutated[at]! ^= 1 << random(8);
    }
    return mutated;
  },
  function overwriteWithBoundaryValue(frame, random) {
    const mutated = Buffer.from(frame);
    const at = BODY_OFFSET + random(Math.max(1, frame.length - BODY_OFFSET - 4));
    if (at + 4 <= mutated.length) mutated.writeInt32BE(BOUNDARY_VALUES[random(BOUNDARY_VALUES.length)]!, at);
    return mutated;
  },
  /** Inserts a five-byte varint, which decodes as a huge compact length. */
  function hugeVarint(frame, random) {
    const at = BODY_OFFSET + random(Math.max(1, frame.length - BODY_OFFSET));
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
    const mutated = Buffer.from(frame);
    if (mutated.length >= 8) mutated.writeInt16BE(random(2) === 0 ? random(24) : random(65536) - 32768, 6);
    return mutated;
  },
  function otherApi(frame, random) {
    const mutated = Buffer.from(frame);
    if (mutated.length >= 6) mutated.writeInt16BE(random(2) === 0 ? random(100) : random(65536) - 32768, 4);
    return mutated;
  },
  /** Sets a wrong length, so that the broker misreads the boundary between this frame and the next. */
  function wrongLength(frame, random) {
    const mutated = Buffer.from(frame);
    const lengths = [
      frame.length - 4 - 1 - random(8),
      frame.length - 4 + 1 + random(64),
      BOUNDARY_VALUES[random(BOUNDARY_VALUES.length)]!,
    ];
    mutated.writeInt32BE(lengths[random(lengths.length)]! | 0, 0);
    return mutated;
  },
  function repeatSlice(frame, random) {
    const from = BODY_OFFSET + random(Math.max(1, frame.length - BODY_OFFSET));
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
  let mutated = frame;
  for (let count = 1 + random(3); count > 0 && mutated.length > 4; count--) {
    mutated = mutations[random(mutations.length)]!(mutated, random);
  }
  return mutated;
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
