// Sends extreme values in every non-array field of every API version: minimum and maximum numbers, and
// strings and bytes of boundary lengths. Each request must get a response, which may be an error.
import { REQUEST_STRING_LIMITS } from '@moldau/protocol';
import type { FieldSchema, PrimitiveName, Value } from '@moldau/protocol/test-support';
import type { ApiCodecs } from '../../fuzz/random-request.ts';
import { RawConnection } from '../../../harness/raw-connection.ts';
import { shuffled } from '../../../harness/shuffle.ts';
import { exchange } from '../exchange.ts';
import type { Attack, AttackHarness } from '../harness.ts';
import { plausibleRequest } from '../plausible-requests.ts';
import { apiName, type FieldPath, interleaveByApi, listFields } from '../request-shape.ts';

/**
 * The codecs accept only safe integers. This placeholder is encoded and then overwritten with the intended
 * int64.
 */
const PLACEHOLDER = 0x1234_5678_9abc;
const PLACEHOLDER_BYTES = Buffer.from('0000123456789abc', 'hex');
const INT64 = ['8000000000000000', 'ffffffffffffffff', '0020000000000000', '7fffffffffffffff'];

const STRING_LENGTHS = [0, 1, 249, 250];
const BYTE_LENGTHS = [0, 1, 17, 1_000_000];
const TIMEOUT_MS = 5000;
/** Fields that can legitimately delay the response. */
const DELAYING_FIELDS = /WaitMs$|minBytes|TimeoutMs$/i;
/** A Produce request with acks=0 gets no response. */
const NO_RESPONSE_FIELD = 'Produce.acks';

interface Extreme {
  readonly value: Value;
  /** Eight bytes in hex that replace the placeholder. */
  readonly int64?: string;
  readonly description: string;
}

export const values: Attack = {
  name: 'values',
  weight: 3,
  async run(harness) {
    const all = harness.apis.flatMap((api) => api.request.versions.map((version) => ({ api, version })));
    let done = 0;
    for (const { api, version } of interleaveByApi(shuffled(all, harness.random))) {
      if (harness.exhausted) break;
      await harness.attempt(async () => {
        await attackVersion(harness, api, version);
        await harness.checkHealth({ api: apiName(api), version, where: 'extreme values' });
      });
      done++;
    }
    return `${done} of ${all.length} versions`;
  },
};

async function attackVersion(harness: AttackHarness, api: ApiCodecs, version: number): Promise<void> {
  let connection = await RawConnection.open(harness.broker.port);
  for (const { path, field } of listFields(api.request.message, version)) {
    for (const extreme of extremeValues(field, version)) {
      const frame = frameWith(harness, api, version, path, extreme);
      if (frame === undefined) continue;
      const label = { api: apiName(api), version, where: path, amount: extreme.description };
      const timeoutMs = DELAYING_FIELDS.test(path) ? 100 : TIMEOUT_MS;
      const { result } = await exchange(harness, connection, api, label, frame, timeoutMs);
      if (result === 'frame') continue;
      const expected =
        `${label.api}.${path}` === NO_RESPONSE_FIELD || (result === 'timeout' && DELAYING_FIELDS.test(path));
      if (!expected) harness.findings.add({ ...label, kind: 'no response', detail: result });
      connection[Symbol.dispose]();
      connection = await RawConnection.open(harness.broker.port);
    }
  }
  connection[Symbol.dispose]();
}

function frameWith(
  harness: AttackHarness,
  api: ApiCodecs,
  version: number,
  target: FieldPath,
  { value, int64 }: Extreme,
): Uint8Array | undefined {
  const frame = plausibleRequest(harness, {
    api,
    version,
    overrides: (path) => (path === target ? value : undefined),
  });
  if (int64 === undefined) return frame;
  // The field is absent if an enclosing array is null or empty.
  const at = Buffer.from(frame.buffer, frame.byteOffset, frame.length).indexOf(PLACEHOLDER_BYTES);
  if (at < 0) return undefined;
  frame.set(Buffer.from(int64, 'hex'), at);
  return frame;
}

function extremeValues({ name, type, nullable }: FieldSchema, version: number): readonly Extreme[] {
  if (type.kind !== 'primitive') return [];
  const strings = lengths([...STRING_LENGTHS, REQUEST_STRING_LIMITS.maxLength(name)], (length) =>
    's'.repeat(length),
  );
  const values = type.name === 'string' ? strings : (EXTREMES[type.name] ?? []);
  const mayBeNull = version >= nullable.from && version <= nullable.to;
  return mayBeNull ? [...values, { value: null, description: 'null' }] : values;
}

const integers = (bits: number, unsigned = false): Extreme[] => {
  const [min, max] = unsigned ? [0, 2 ** bits - 1] : [-(2 ** (bits - 1)), 2 ** (bits - 1) - 1];
  return [min, ...(unsigned ? [] : [-1]), 0, max].map((value) => ({ value, description: String(value) }));
};
const lengths = (all: readonly number[], make: (length: number) => Value): Extreme[] =>
  all.map((length) => ({ value: make(length), description: `length ${length}` }));

const EXTREMES: Readonly<Partial<Record<PrimitiveName, readonly Extreme[]>>> = {
  int8: integers(8),
  int16: integers(16),
  uint16: integers(16, true),
  int32: integers(32),
  uint32: integers(32, true),
  int64: INT64.map((int64) => ({ value: PLACEHOLDER, int64, description: `0x${int64}` })),
  float64: [Number.NaN, -Infinity, -0, Number.MAX_VALUE].map((value) => ({
    value,
    description: String(value),
  })),
  uuid: [0, 0xff].map((byte) => ({ value: Buffer.alloc(16, byte), description: `bytes ${byte}` })),
  bytes: lengths(BYTE_LENGTHS, (length) => Buffer.alloc(length, 1)),
  records: lengths(BYTE_LENGTHS, (length) => Buffer.alloc(length, 1)),
};
