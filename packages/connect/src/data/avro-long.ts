// Avro's longs with all of their 64 bits: avsc by itself refuses those that no `number` can hold.

import avsc from 'avsc';
import { ExactNumber, fromBigInt } from './exact-number.ts';

export const AVRO_LONG: avsc.Type = avsc.types.LongType.__with({
  fromBuffer: (bytes: Buffer) => fromBigInt(bytes.readBigInt64LE()),
  toBuffer(value: number | ExactNumber) {
    const bytes = Buffer.alloc(8);
    bytes.writeBigInt64LE(BigInt(String(value)));
    return bytes;
  },
  fromJSON: (value: number) => value,
  toJSON: (value: unknown) => value,
  isValid: (value: unknown) =>
    Number.isSafeInteger(value) || (value instanceof ExactNumber && /^-?\d+$/.test(value.digits)),
  compare: (a: unknown, b: unknown) => Number(a) - Number(b),
});
