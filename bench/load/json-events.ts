// Generates the payload of the compressed loads: JSON events of a web shop. Field names and enumerated values
// repeat, while IDs, times and amounts are random, so zstd compresses a batch about four times.
import { SeededRandom } from '@moldau/runtime/simulated';

const TYPES = ['page_view', 'search', 'add_to_cart', 'remove_from_cart', 'checkout', 'payment', 'refund'];
const COUNTRIES = ['US', 'DE', 'KR', 'BR', 'IN', 'FR', 'JP', 'GB', 'CZ', 'CA'];
const WORDS = 'red blue green large small cotton steel wooden lamp chair shirt kettle cable book'.split(' ');
const AGENTS = [
  'Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/131.0',
  'Mozilla/5.0 (iPhone; CPU iPhone OS 18_1 like Mac OS X) AppleWebKit/605.1.15 Mobile/15E148',
  'Mozilla/5.0 (X11; Linux x86_64; rv:133.0) Gecko/20100101 Firefox/133.0',
];
const FIRST_TIME_MS = Date.UTC(2026, 0, 1);

/** Returns `count` distinct events of exactly `bytes` bytes each. The result is the same in every run. */
export function jsonEvents(count: number, bytes: number): string[] {
  const random = new SeededRandom(1);
  const pick = (values: readonly string[]): string => values[random.integer(values.length)]!;
  const id = (): string => Buffer.from(random.bytes(16)).toString('hex');
  const words = (length: number): string => Array.from({ length }, () => pick(WORDS)).join(' ');
  return Array.from({ length: count }, () => {
    const event = JSON.stringify({
      eventId: id(),
      sessionId: id(),
      traceId: id(),
      time: new Date(FIRST_TIME_MS + random.integer(86_400_000)).toISOString(),
      type: pick(TYPES),
      userId: random.integer(10_000_000),
      country: pick(COUNTRIES),
      ip: random.bytes(4).join('.'),
      userAgent: pick(AGENTS),
      url: `https://shop.example.com/${pick(WORDS)}/${random.integer(100_000)}`,
      items: Array.from({ length: 4 }, () => ({
        sku: `SKU-${random.integer(1_000_000)}`,
        name: words(3),
        quantity: 1 + random.integer(5),
        price: random.integer(100_000) / 100,
      })),
      comment: '',
    });
    const room = bytes - event.length;
    return `${event.slice(0, -2)}${words(room).slice(0, room)}"}`;
  });
}
