// Generates the requests of a hostile visitor, mixed with ordinary clicks. Bodies are built as text, because
// JSON.stringify cannot write a repeated name or a number such as 1e999.
//
// Invariants:
// - Each round has every attack. The seed selects their values, their order and their batches.
// - A round begins with an ordinary click, so an attack never decides the type of an ordinary field.
import type { SeededRandom } from '@moldau/runtime/simulated';

/**
 * - `ordinary` must reach every destination.
 * - `odd` may be refused, or become a dead letter.
 * - `mistyped` is odd without the schema, and must be refused with it.
 * - `invalid` must always be refused.
 */
type EventKind = 'ordinary' | 'odd' | 'mistyped' | 'invalid';

interface SentEvent {
  readonly kind: EventKind;
  readonly text: string;
}

export interface VisitorRequest {
  readonly origin: string;
  readonly body: string | Uint8Array;
  readonly events: readonly SentEvent[];
}

/** The JSON text of each field by its name. Undefined removes a field of the ordinary click. */
type Fields = Readonly<Record<string, string | undefined>>;

export const SHOP_ORIGIN = 'https://shop.example';
/** It allows undeclared fields, so that attacks also reach the sinks of a topic with a schema. */
export const CLICK_SCHEMA = {
  type: 'object',
  properties: {
    id: { type: 'integer' },
    visitor: { type: 'string' },
    page: { type: 'string' },
    orderId: { type: 'integer' },
    total: { type: 'number', multipleOf: 0.01 },
    at: { type: 'string', format: 'date-time' },
  },
  required: ['id', 'visitor', 'page'],
};

const MAX_BATCH_EVENTS = 8;
const MAX_BATCH_CHARS = 60_000;
const NAMES = [
  'a',
  'A',
  'a.b',
  'b',
  'type',
  'properties',
  'constructor',
  'toString',
  '*',
  '한글',
  `"'\\`,
  '0',
];
const SCALARS = [
  ...'null true 0 -1.5 1e300 9223372036854775808 "" "7" "NaN" "2027-01-02" "2027-02-30T25:00:00Z"'.split(' '),
  String.raw`"\u0000\n\u2028😀"`,
];

/** @param firstId the field `id` of the first event. A round has fewer than 1,000 events. */
export function hostileRequests(random: SeededRandom, firstId: number): VisitorRequest[] {
  let nextId = firstId;
  const click = (kind: EventKind, fields?: Fields): SentEvent => ({
    kind,
    text: toObject({
      id: `${nextId++}`,
      visitor: `"v${random.integer(20)}"`,
      page: pick(random, ['"/"', '"/pens"', '"/cart"', '"/만년필"']),
      orderId: `${random.integer(1000)}`,
      total: (random.integer(100_000) / 100).toFixed(2),
      at: '"2027-01-02T08:00:00Z"',
      ...fields,
    }),
  });
  const first = alone(click('ordinary'));
  const attacks = [
    ...oddFields(random).map((fields) => click('odd', fields)),
    ...mistypedFields().map((fields) => click('mistyped', fields)),
    ...invalidFields().map((fields) => click('invalid', fields)),
    ...['null', '7', '"click"', '[]', '{"schema":null,"payload":{"id":0}}'].map(invalid),
  ];
  const { text } = click('invalid');
  const requests = [
    ...toBatches(random, shuffle(random, [...attacks, ...attacks.map(() => click('ordinary'))])),
    ...['', text.slice(0, 1 + random.integer(text.length - 1)), '['.repeat(30_000)].map(invalid).map(alone),
    alone(click('invalid', { note: longString(70_000) })),
    { ...alone(invalid(text)), body: Buffer.from(text.replace('"/', '"\xff'), 'latin1') },
    { ...alone(invalid(text)), origin: `${SHOP_ORIGIN}.evil.example` },
  ];
  return [first, ...shuffle(random, requests)];
}

function oddFields(random: SeededRandom): Fields[] {
  return [
    { PAGE: '"/other"', ID: '-1' },
    { 'page.title': '"Pens"' },
    { page: longString(40_000) },
    { note: '1e999' },
    { total: '1e300' },
    { orderId: '9223372036854775808' },
    { at: '"9999-12-31T23:59:60.123456789+23:59"' },
    { op: '"d"', before: '{"id":0}', after: 'null', source: '{}' },
    { _id: '"1"', _time: '0', _key: '0' },
    // Together they exceed the 1,000 fields of an index.
    ...Array.from({ length: 8 }, () => manyFields(`f${random.integer(1e6)}`, 150)),
    ...Array.from({ length: 30 }, () => randomFields(random, 3)),
  ];
}

function mistypedFields(): Fields[] {
  return [
    { visitor: undefined },
    { orderId: '"A-18"' },
    { total: '"free"' },
    { at: '"yesterday"' },
    ...['404', 'null', '{"a":1}', '["/",1]'].map((page) => ({ page })),
  ];
}

function invalidFields(): Fields[] {
  return [
    ...[`${'a.'.repeat(20_000)}a`, '', '.', 'a..b', '__proto__', 'a\0'].map((name) => ({ [name]: '1' })),
    { note: `${'{"a":'.repeat(50)}1${'}'.repeat(50)}` },
    { note: '{"a":1,"a":2}' },
    { note: String.raw`"\ud800"` },
    { visitor: longString(5000) },
    { visitor: '{"a":1}' },
    manyFields('wide', 1500),
  ];
}

function randomFields(random: SeededRandom, depth: number): Fields {
  const length = 1 + random.integer(2);
  return Object.fromEntries(Array.from({ length }, () => [pick(random, NAMES), randomValue(random, depth)]));
}

function randomValue(random: SeededRandom, depth: number): string {
  if (depth === 0 || random.chance(0.5)) return pick(random, SCALARS);
  if (random.chance(0.5)) return toObject(randomFields(random, depth - 1));
  return `[${Array.from({ length: random.integer(3) }, () => randomValue(random, depth - 1)).join()}]`;
}

function toBatches(random: SeededRandom, remaining: SentEvent[]): VisitorRequest[] {
  const toBody = (events: readonly SentEvent[]): string => `[${events.map(({ text }) => text).join()}]`;
  const requests: VisitorRequest[] = [];
  while (remaining.length > 0) {
    let size = 1 + random.integer(MAX_BATCH_EVENTS);
    while (toBody(remaining.slice(0, size)).length > MAX_BATCH_CHARS) size--;
    const events = remaining.splice(0, size);
    requests.push({ origin: SHOP_ORIGIN, body: toBody(events), events });
  }
  return requests;
}

function toObject(fields: Fields): string {
  const present = Object.entries(fields).filter(([, text]) => text !== undefined);
  return `{${present.map(([name, text]) => `${JSON.stringify(name)}:${text}`).join()}}`;
}

function shuffle<T>(random: SeededRandom, items: readonly T[]): T[] {
  const remaining = [...items];
  return items.flatMap(() => remaining.splice(random.integer(remaining.length), 1));
}

const pick = (random: SeededRandom, items: readonly string[]): string => items[random.integer(items.length)]!;
const invalid = (text: string): SentEvent => ({ kind: 'invalid', text });
const alone = (event: SentEvent): VisitorRequest => ({
  origin: SHOP_ORIGIN,
  body: event.text,
  events: [event],
});
const longString = (length: number): string => `"${'x'.repeat(length)}"`;
const manyFields = (prefix: string, length: number): Fields =>
  Object.fromEntries(Array.from({ length }, (_, index) => [`${prefix}_${index}`, '"x"']));
