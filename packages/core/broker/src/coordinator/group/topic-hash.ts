// Hashes the topic metadata that affects assignment. A changed hash triggers a new assignment.
//
// Kafka 4.1 and later store this hash in the group's record. Moldau must compute the same value, so that a
// group imported from Kafka continues without a rebalance.
//
//   topic hash   0 | ID | name | partition count | per partition: index | sorted replica racks
//   group hash   the topic hashes, sorted by topic name; 0 if there are no topics
//
// Numbers are little-endian. A string is its UTF-16 code units followed by its length. A rack is also
// preceded by its length.
//
// The hash function is unseeded 64-bit XXH3. It runs only once per topic change, so it uses bigints for
// simplicity. Its algorithm depends on the length of the input:
//
//   4-8, 9-16 bytes   two possibly overlapping reads, mixed
//   17-240 bytes      16-byte pairs from both ends, each multiplied with part of the secret
//   longer            eight accumulators over 64-byte stripes, scrambled every 1024 bytes
import assert from 'node:assert/strict';
import { uuidFromString } from '@moldau/protocol';

const SECRET = Buffer.from(
  'b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671fcb79e64eccc0e578825ad07dccff7221' +
    'b8084674f743248ee03590e6813a264c3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8' +
    'a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364eac5ac8334d3ebc3c581a0fffa1363eb' +
    '170ddd51b7f0da49d316552629d4689e2b16be587d47a1fc8ff8b8d17ad031ce45cb3a8f95160428afd7fbcabb4b407e',
  'hex',
);
const [P32_1, P32_2, P32_3] = [0x9e3779b1n, 0x85ebca77n, 0xc2b2ae3dn];
const P64_1 = 0x9e3779b185ebca87n;
const P64_2 = 0xc2b2ae3d27d4eb4fn;
const P64_3 = 0x165667b19e3779f9n;
const P64_4 = 0x85ebca77c2b2ae63n;
const P64_5 = 0x27d4eb2f165667c5n;
const MIX_1 = 0x165667919e3779f9n;
const MIX_2 = 0x9fb21c651e98df25n;
const STRIPE = 64;
const STRIPES_IN_BLOCK = 16;

const u64 = (value: bigint): bigint => BigInt.asUintN(64, value);
const secret = (offset: number): bigint => SECRET.readBigUInt64LE(offset);
const rotateLeft = (value: bigint, bits: bigint): bigint => u64((value << bits) | (value >> (64n - bits)));

export interface HashedTopic {
  readonly name: string;
  /** The topic ID, in base64url. */
  readonly id: string;
  /** The replica racks of each partition. Replicas without a rack are omitted. */
  readonly racks: readonly (readonly string[])[];
}

export function topicHash({ name, id, racks }: HashedTopic): bigint {
  const parts = [
    Buffer.of(0),
    Buffer.from(uuidFromString(id)).swap64(),
    encodeString(name),
    int32(racks.length),
  ];
  for (const [partition, replicaRacks] of racks.entries()) {
    parts.push(int32(partition));
    for (const rack of replicaRacks.toSorted()) parts.push(int32(rack.length), encodeString(rack));
  }
  return xxh3(Buffer.concat(parts));
}

/** @param hashes topic hashes by topic name */
export function groupHash(hashes: ReadonlyMap<string, bigint>): bigint {
  if (hashes.size === 0) return 0n;
  const sorted = [...hashes].toSorted(([left], [right]) => (left < right ? -1 : 1));
  const bytes = Buffer.alloc(8 * sorted.length);
  for (const [at, [, hash]] of sorted.entries()) bytes.writeBigUInt64LE(hash, 8 * at);
  // The group's record stores the hash as a signed integer.
  return BigInt.asIntN(64, xxh3(bytes));
}

function multiplyFold(left: bigint, right: bigint): bigint {
  const product = left * right;
  return u64(product) ^ (product >> 64n);
}

function avalanche(value: bigint): bigint {
  const mixed = u64((value ^ (value >> 37n)) * MIX_1);
  return mixed ^ (mixed >> 32n);
}

/** Returns the unseeded 64-bit XXH3 hash. The input must be at least 4 bytes long. */
export function xxh3(input: Buffer): bigint {
  const { length } = input;
  assert(length >= 4, 'xxh3 requires at least 4 bytes of input');
  if (length <= 8) return hashShort(input);
  if (length <= 16) {
    const low = input.readBigUInt64LE(0) ^ secret(24) ^ secret(32);
    const high = input.readBigUInt64LE(length - 8) ^ secret(40) ^ secret(48);
    const swapped = Buffer.alloc(8);
    swapped.writeBigUInt64LE(low);
    return avalanche(u64(BigInt(length) + swapped.readBigUInt64BE() + high + multiplyFold(low, high)));
  }
  return length <= 240 ? hashMedium(input) : hashLong(input);
}

function hashShort(input: Buffer): bigint {
  const { length } = input;
  const both = BigInt(input.readUInt32LE(length - 4)) + (BigInt(input.readUInt32LE(0)) << 32n);
  const keyed = both ^ secret(8) ^ secret(16);
  let hash = u64((keyed ^ rotateLeft(keyed, 49n) ^ rotateLeft(keyed, 24n)) * MIX_2);
  hash = u64((hash ^ ((hash >> 35n) + BigInt(length))) * MIX_2);
  return hash ^ (hash >> 28n);
}

function hashMedium(input: Buffer): bigint {
  const { length } = input;
  const mix = (offset: number, secretOffset: number): bigint =>
    multiplyFold(
      input.readBigUInt64LE(offset) ^ secret(secretOffset),
      input.readBigUInt64LE(offset + 8) ^ secret(secretOffset + 8),
    );
  let hash = BigInt(length) * P64_1;
  if (length <= 128) {
    for (let pair = Math.floor((length - 1) / 32); pair >= 0; pair--)
      hash += mix(16 * pair, 32 * pair) + mix(length - 16 * (pair + 1), 32 * pair + 16);
    return avalanche(u64(hash));
  }
  for (let offset = 0; offset < 128; offset += 16) hash += mix(offset, offset);
  hash = avalanche(u64(hash));
  for (let offset = 128; offset + 16 <= length; offset += 16) hash += mix(offset, offset - 128 + 3);
  return avalanche(u64(hash + mix(length - 16, 136 - 17)));
}

function hashLong(input: Buffer): bigint {
  const { length } = input;
  const sums = [P32_3, P64_1, P64_2, P64_3, P64_4, P32_2, P64_5, P32_1];
  const add = (offset: number, secretOffset: number): void => {
    for (let lane = 0; lane < 8; lane++) {
      const value = input.readBigUInt64LE(offset + 8 * lane);
      const keyed = value ^ secret(secretOffset + 8 * lane);
      sums[lane ^ 1] = u64((sums[lane ^ 1] ?? 0n) + value);
      sums[lane] = u64((sums[lane] ?? 0n) + (keyed & 0xffffffffn) * (keyed >> 32n));
    }
  };
  const stripes = Math.floor((length - 1) / STRIPE);
  for (let stripe = 0; stripe < stripes; stripe++) {
    add(stripe * STRIPE, 8 * (stripe % STRIPES_IN_BLOCK));
    if (stripe % STRIPES_IN_BLOCK !== STRIPES_IN_BLOCK - 1) continue;
    for (const [lane, sum] of sums.entries())
      sums[lane] = u64((sum ^ (sum >> 47n) ^ secret(SECRET.length - STRIPE + 8 * lane)) * P32_1);
  }
  add(length - STRIPE, SECRET.length - STRIPE - 7);
  let hash = BigInt(length) * P64_1;
  for (let lane = 0; lane < 8; lane += 2)
    hash += multiplyFold(
      (sums[lane] ?? 0n) ^ secret(11 + 8 * lane),
      (sums[lane + 1] ?? 0n) ^ secret(11 + 8 * lane + 8),
    );
  return avalanche(u64(hash));
}

function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32LE(value);
  return bytes;
}

const encodeString = (value: string): Buffer =>
  Buffer.concat([Buffer.from(value, 'utf16le'), int32(value.length)]);
