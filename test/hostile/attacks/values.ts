// Sends extreme values in every non-array field of every API version: minimum and maximum numbers, and
// strings and bytes of boundary lengths. Each request must get a response, which may be an error.
import type { Value } from '../../../packages/protocol/gen/interpreter.ts';
import type { FieldSchema, PrimitiveName } from '../../../packages/protocol/gen/schema.ts';
import type { ApiCodecs } from '../../fuzz/random-request.ts';
import type { Arena } from '../arena.ts';
import type { Attack } from '../attack.ts';
import { apiName, everyApiFirst, shuffled } from '../attacked-api.ts';
import { Connection } from '../connection.ts';
import { exchange } from '../exchange.ts';
import { plausibleRequest } from '../plausible-request.ts';
import { fieldsIn, type FieldPath } from '../request-shape.ts';

/**
 * The codecs accept only safe integers. This placeholder is encoded and then overwritten with the intended
 * int64.
 */
const MARK = 0x1234_5678_9abc;
const MARK_BYTES = Buffer.from('0000123456789abc', 'hex');
const INT64 = ['8000000000000000', 'ffffffffffffffff', '0020000000000000', '7fffffffffffffff'];

/** Kafka limits a string's length to 16 bits, even in versions that encode the length as a varint. */
const STRINGS = [0, 1, 249, 250, 32_767];
const BYTES = [0, 1, 17, 1_000_000];
const PATIENCE_MS = 5000;
/** Fields that can legitimately delay the response. */
const MAKES_WAIT = /WaitMs$|minBytes|TimeoutMs$/i;
/** A Produce request with acks=0 gets no response. */
const WITHOUT_ANSWER = 'Produce.acks';

interface Extreme {
  readonly value: Value;
  /** Eight bytes in hex that replace the placeholder. */
  readonly int64?: string;
  readonly said: string;
}

export const values: Attack = {
  name: 'values',
  weight: 3,
  async run(arena) {
    const all = arena.apis.flatMap((api) => api.request.versions.map((version) => ({ api, version })));
    let done = 0;
    for (const { api, version } of everyApiFirst(shuffled(all, arena.random))) {
      if (arena.over) break;
      await arena.attempt(async () => {
        await attackVersion(arena, api, version);
        await arena.judge({ api: apiName(api), version, where: 'extreme values' });
      });
      done++;
    }
    return `${done} of ${all.length} versions`;
  },
};

async function attackVersion(arena: Arena, api: ApiCodecs, version: number): Promise<void> {
  let connection = await Connection.open(arena.broker.port);
  for (const { path, field } of fieldsIn(api.request.message, version)) {
    for (const extreme of extremesOf(field, version)) {
      const frame = frameWith(arena, api, version, path, extreme);
      if (frame === undefined) continue;
      const deed = { api: apiName(api), version, where: path, amount: extreme.said };
      const patience = MAKES_WAIT.test(path) ? 100 : PATIENCE_MS;
      const { answer } = await exchange(arena, connection, api, deed, frame, patience);
      if (answer === 'frame') continue;
      const excused =
        `${deed.api}.${path}` === WITHOUT_ANSWER || (answer === 'silent' && MAKES_WAIT.test(path));
      if (!excused) arena.findings.add({ ...deed, kind: 'no response', figure: answer });
      connection[Symbol.dispose]();
      connection = await Connection.open(arena.broker.port);
    }
  }
  connection[Symbol.dispose]();
}

function frameWith(
  arena: Arena,
  api: ApiCodecs,
  version: number,
  target: FieldPath,
  { value, int64 }: Extreme,
): Uint8Array | undefined {
  const frame = plausibleRequest(arena, {
    api,
    version,
    given: (path) => (path === target ? value : undefined),
  });
  if (int64 === undefined) return frame;
  // The field is absent if an enclosing array is null or empty.
  const at = Buffer.from(frame.buffer, frame.byteOffset, frame.length).indexOf(MARK_BYTES);
  if (at < 0) return undefined;
  frame.set(Buffer.from(int64, 'hex'), at);
  return frame;
}

function extremesOf({ type, nullable }: FieldSchema, version: number): readonly Extreme[] {
  if (type.kind !== 'primitive') return [];
  const values = EXTREMES[type.name] ?? [];
  const mayBeNull = version >= nullable.from && version <= nullable.to;
  return mayBeNull ? [...values, { value: null, said: 'null' }] : values;
}

const integers = (bits: number, unsigned = false): Extreme[] => {
  const [least, most] = unsigned ? [0, 2 ** bits - 1] : [-(2 ** (bits - 1)), 2 ** (bits - 1) - 1];
  return [least, ...(unsigned ? [] : [-1]), 0, most].map((value) => ({ value, said: String(value) }));
};
const lengths = (all: readonly number[], make: (length: number) => Value): Extreme[] =>
  all.map((length) => ({ value: make(length), said: `length ${length}` }));

const EXTREMES: Readonly<Partial<Record<PrimitiveName, readonly Extreme[]>>> = {
  int8: integers(8),
  int16: integers(16),
  uint16: integers(16, true),
  int32: integers(32),
  uint32: integers(32, true),
  int64: INT64.map((int64) => ({ value: MARK, int64, said: `0x${int64}` })),
  float64: [Number.NaN, -Infinity, -0, Number.MAX_VALUE].map((value) => ({ value, said: String(value) })),
  uuid: [0, 0xff].map((byte) => ({ value: Buffer.alloc(16, byte), said: `bytes ${byte}` })),
  string: lengths(STRINGS, (length) => 's'.repeat(length)),
  bytes: lengths(BYTES, (length) => Buffer.alloc(length, 1)),
  records: lengths(BYTES, (length) => Buffer.alloc(length, 1)),
};
