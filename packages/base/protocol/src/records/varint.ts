// The variable-length integers in records. A value is zigzag-encoded (0, -1, 1, -2 become 0, 1, 2, 3) and
// then written in groups of 7 bits, lowest first. All bytes except the last have the top bit set.
//
// A varint is an int32 of up to 5 bytes. A varlong is an int64 of up to 10 bytes, limited here to safe
// integers. Above 32 bits, we compute with doubles and handle the sign separately, because the zigzag form of
// a safe integer can exceed the safe integer range.

const MIN_FAST_VARLONG = -(2 ** 30);
const MAX_FAST_VARLONG = 2 ** 30 - 1;

export function varintSize(value: number): number {
  const zigzag = ((value << 1) ^ (value >> 31)) >>> 0;
  if (zigzag < 0x80) return 1;
  if (zigzag < 0x4000) return 2;
  if (zigzag < 0x20_0000) return 3;
  return zigzag < 0x1000_0000 ? 4 : 5;
}

export function varlongSize(value: number): number {
  if (value >= MIN_FAST_VARLONG && value <= MAX_FAST_VARLONG) return varintSize(value);
  let rest = Math.floor((value < 0 ? -value - 1 : value) / 64);
  let size = 1;
  for (; rest > 0; rest = Math.floor(rest / 128)) size++;
  return size;
}

/** Writes an int32 and returns the end position. */
export function writeVarint(bytes: Uint8Array, at: number, value: number): number {
  let zigzag = ((value << 1) ^ (value >> 31)) >>> 0;
  while (zigzag >= 0x80) {
    bytes[at++] = zigzag | 0x80;
    zigzag >>>= 7;
  }
  bytes[at++] = zigzag;
  return at;
}

/** Writes a safe integer and returns the end position. */
export function writeVarlong(bytes: Uint8Array, at: number, value: number): number {
  if (value >= MIN_FAST_VARLONG && value <= MAX_FAST_VARLONG) return writeVarint(bytes, at, value);
  const magnitude = value < 0 ? -value - 1 : value;
  let byte = (magnitude % 64) * 2 + (value < 0 ? 1 : 0);
  let rest = Math.floor(magnitude / 64);
  while (rest > 0) {
    bytes[at++] = byte | 0x80;
    byte = rest % 128;
    rest = Math.floor(rest / 128);
  }
  bytes[at++] = byte;
  return at;
}
