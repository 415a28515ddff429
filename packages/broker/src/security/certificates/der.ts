// A minimal DER encoder. Decoding is left to OpenSSL.
//
// A value is a tag, a length and the content. A length below 128 takes one byte. A longer one is encoded as
// 0x80 plus its byte count, followed by those bytes.

const SEQUENCE = 0x30;
const SET = 0x31;
const CONSTRUCTED_CONTEXT = 0xa0;
const CONTEXT = 0x80;

export function tagged(tag: number, ...content: readonly Uint8Array[]): Buffer {
  const body = Buffer.concat(content);
  return Buffer.concat([Buffer.from([tag]), encodeLength(body.length), body]);
}

function encodeLength(length: number): Buffer {
  if (length < 0x80) return Buffer.from([length]);
  const bytes = toBigEndianBytes(length);
  return Buffer.from([0x80 | bytes.length, ...bytes]);
}

function toBigEndianBytes(number: number): number[] {
  const bytes: number[] = [];
  for (let rest = number; rest > 0; rest = Math.floor(rest / 256)) bytes.unshift(rest % 256);
  return bytes.length === 0 ? [0] : bytes;
}

export const sequence = (...items: readonly Uint8Array[]): Buffer => tagged(SEQUENCE, ...items);
export const set = (...items: readonly Uint8Array[]): Buffer => tagged(SET, ...items);
/** An explicit context tag `[n]`, which wraps complete values. */
export const explicit = (n: number, ...items: readonly Uint8Array[]): Buffer =>
  tagged(CONSTRUCTED_CONTEXT | n, ...items);
/** An implicit context tag `[n]`, which replaces the value's own tag. */
export const implicit = (n: number, content: Uint8Array): Buffer => tagged(CONTEXT | n, content);

/** Encodes a non-negative big-endian integer. */
export function integer(bytes: Uint8Array): Buffer {
  let at = 0;
  while (at < bytes.length - 1 && bytes[at] === 0) at += 1;
  const trimmed = bytes.subarray(at);
  // Prepend a zero if the high bit is set, to keep the value positive.
  return tagged(0x02, ...((trimmed[0] ?? 0) >= 0x80 ? [Buffer.from([0]), trimmed] : [trimmed]));
}

export const TRUE = tagged(0x01, Buffer.from([0xff]));
export const octetString = (content: Uint8Array): Buffer => tagged(0x04, content);
export const utf8String = (value: string): Buffer => tagged(0x0c, Buffer.from(value, 'utf8'));

/** @param unused the number of unused bits in the last byte */
export const bitString = (content: Uint8Array, unused = 0): Buffer => tagged(0x03, Buffer.from([unused]), content);

/** Encodes a dotted object identifier such as `2.5.29.17`. */
export function oid(dotted: string): Buffer {
  const [first = 0, second = 0, ...rest] = dotted.split('.').map(Number);
  const encoded = [first * 40 + second, ...rest].flatMap((part) => {
    const groups = [part % 128];
    for (let left = Math.floor(part / 128); left > 0; left = Math.floor(left / 128))
      groups.unshift(0x80 | (left % 128));
    return groups;
  });
  return tagged(0x06, Buffer.from(encoded));
}

/** Encodes UTCTime up to 2049 and GeneralizedTime after that, as RFC 5280 requires. */
export function time(ms: number): Buffer {
  const digits = new Date(ms).toISOString().replace(/\.\d+Z$|[-:T]/g, '');
  return new Date(ms).getUTCFullYear() < 2050
    ? tagged(0x17, Buffer.from(`${digits.slice(2)}Z`))
    : tagged(0x18, Buffer.from(`${digits}Z`));
}
