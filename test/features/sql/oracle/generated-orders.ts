// Generates the records that both a topic and PostgreSQL receive. Large numbers and times are text.
//
// The schema has three versions. Version 2 adds `coupon`. Version 3 removes `legacy` and widens `quantity`.
import type { SeededRandom } from '@moldau/runtime/simulated';

export const PARTITIONS = 4;
/** The records span about three days, in which Berlin changes to summer time. */
const START_MS = Date.UTC(2026, 2, 28);
const SPAN_MS = 3 * 86_400_000;
const MAX_DISORDER_MS = 6 * 3_600_000;
const KEYS = 300;
const COMPRESSIONS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'];
const TEXTS = [
  '',
  ' ',
  'null',
  '007',
  'a,"b"\r\n',
  "it's",
  '\\',
  '김밥',
  'Ünï',
  '🙂',
  'long text '.repeat(30),
];
const LARGE_INTEGERS = [2n ** 63n - 1n, -(2n ** 63n), 2n ** 53n, 2n ** 53n + 1n, -(2n ** 53n) - 1n, 0n, -1n];
const TIMES = ['1969-12-31T23:59:59.999999Z', '1901-01-01T00:00:00.000001Z', '2999-12-31T23:59:59.999999Z'];

/** Records that one producer sends together. */
export interface Write {
  readonly transaction: 'none' | 'committed' | 'aborted' | 'open';
  readonly compression: string;
  readonly version: number;
  readonly records: readonly OrderRecord[];
}

interface OrderRecord {
  readonly key: string;
  readonly partition: number;
  readonly timeMs: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly value: object | null;
}

export function generateWrites(random: SeededRandom, count: number): Write[] {
  let id = 0;
  return Array.from({ length: count }, (_, at) => {
    const newest = 1 + Math.floor((3 * at) / count);
    // Some producers are deployed late.
    const version = newest > 1 && at % 7 === 3 ? newest - 1 : newest;
    const timeMs = START_MS + Math.floor((SPAN_MS * at) / count);
    return {
      transaction: pick(random, ['none', 'committed', 'committed', 'aborted']),
      compression: pick(random, COMPRESSIONS),
      version,
      records: Array.from({ length: 1 + random.integer(400) }, () => {
        const key = random.integer(KEYS);
        return {
          key: `k${key}`,
          partition: key % PARTITIONS,
          timeMs:
            timeMs + random.integer(random.chance(0.02) ? SPAN_MS : MAX_DISORDER_MS) * pick(random, [1, -1]),
          headers: random.chance(0.5) ? { source: pick(random, TEXTS) } : {},
          value: random.chance(0.1) ? null : generateOrder(random, id++, version),
        };
      }),
    };
  });
}

export const pick = <const T>(random: SeededRandom, items: readonly T[]): T =>
  items[random.integer(items.length)]!;

function generateOrder(random: SeededRandom, id: number, version: number): object {
  const orNull = <T>(value: T): T | null => (random.chance(0.2) ? null : value);
  const digits = (length: number): string => Array.from({ length }, () => random.integer(10)).join('');
  const time = random.chance(0.05)
    ? pick(random, TIMES)
    : new Date(START_MS + random.integer(SPAN_MS)).toISOString().replace('Z', `${digits(3)}Z`);
  const large = random.chance(0.3)
    ? pick(random, LARGE_INTEGERS)
    : Buffer.from(random.bytes(8)).readBigInt64BE();
  return {
    id,
    customer: `k${random.integer(KEYS)}`,
    status: pick(random, ['NEW', 'PAID', 'SENT']),
    quantity: random.integer(10) - 2 + (version === 3 && random.chance(0.1) ? 2 ** 32 : 0),
    large: orNull(String(large)),
    price: `${pick(random, ['', '', '-'])}${BigInt(digits(pick(random, [1, 3, 12, 20])))}.${digits(4)}`,
    ratio: (random.next() / 2 ** 32 - 0.5) * 10 ** (random.integer(60) - 30),
    is_gift: random.chance(0.3),
    ordered_at: time,
    due: time.slice(0, 10),
    note: orNull(pick(random, TEXTS)),
    tags: Array.from({ length: random.integer(4) }, () => pick(random, TEXTS)),
    address: orNull({ city: pick(random, ['Praha', '서울', '']), floor: random.integer(5) }),
    ...(version < 3 && { legacy: orNull(random.integer(3)) }),
    ...(version > 1 && { coupon: orNull(pick(random, ['A', 'B'])) }),
  };
}
