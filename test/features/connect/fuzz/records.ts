// Generates the input of the fuzz suite: valid records of random schemas, mutations of them, and known
// attacks.
import { cdcConnectors } from '@moldau/cdc';
import {
  type Converter,
  type Data,
  planConnectors,
  trustedAccess,
} from '@moldau/connect/test-support/internals';
import type { DataSchema } from '@moldau/connect';
import {
  jsonArbitrary,
  structSchemaArbitrary,
  type TestRegistry,
  valueArbitrary,
} from '@moldau/connect/test-support';
import { NodeClock } from '@moldau/runtime/node';
import { SeededRandom } from '@moldau/runtime/simulated';
import fc from 'fast-check';

export const INPUTS = ['json', 'envelope', 'avro', 'protobuf'] as const;
export type Input = (typeof INPUTS)[number];

export interface FuzzRecord {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly timestamp?: number;
  readonly headers?: readonly (readonly [string, string])[];
}

/** The key of records that every sink must store, regardless of the records before them. */
export const ORDINARY_KEY = 'ordinary';

const ORDINARY: DataSchema = {
  type: 'struct',
  name: 'Ordinary',
  fields: [
    { field: 'ordinary_n', type: 'int64', optional: true },
    { field: 'ordinary_city', type: 'string', optional: true },
  ],
};
const CITIES = ['New York', '서울', '../../..', 'a/b;c', "50% & <more> 'or' +less?"];
const SCHEMAS_PER_ROUND = 4;
const LARGE = 900_000;
/** Replacements for a token of a JSON text. */
const TOKENS = [
  'null',
  '{}',
  '[]',
  '""',
  '1e400',
  '-0',
  '1.5',
  '18446744073709551611',
  '"\\ud800"',
  '"\\u0000"',
];

const range = <T>(count: number, each: (n: number) => T): T[] =>
  Array.from({ length: count }, (_, n) => each(n));
const json = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value));

export function converterConfig(input: Input, registry: TestRegistry): Record<string, unknown> {
  if (input === 'json' || input === 'envelope')
    return { 'value.converter': 'json', 'value.converter.schemas.enable': input === 'envelope' };
  return { 'value.converter': input, 'value.converter.schema.registry.url': registry.url };
}

export class RecordGenerator {
  readonly #input: Input;
  readonly #converter: Converter;
  readonly #random: SeededRandom;
  readonly #attacks: readonly Uint8Array[];
  #count = 0;
  #attack = 0;

  private constructor(input: Input, converter: Converter, seed: number, attacks: readonly Uint8Array[]) {
    this.#input = input;
    this.#converter = converter;
    this.#random = new SeededRandom(seed);
    this.#attacks = attacks;
  }

  static async open(input: Input, registry: TestRegistry, seed: number): Promise<RecordGenerator> {
    const config = {
      'connector.class': 'lines',
      topics: input,
      file: '-',
      ...converterConfig(input, registry),
    };
    const [planned] = await planConnectors({ config }, { access: trustedAccess({}), plugins: cdcConnectors });
    const converter = planned!.conversion(new NodeClock()).value!;
    return new RecordGenerator(input, converter, seed + INPUTS.indexOf(input), attacks(input, registry));
  }

  /** Returns about `count` records. The first is an ordinary one. */
  async round(count: number): Promise<FuzzRecord[]> {
    const records = [await this.#ordinary()];
    for (const data of this.#randomData(count)) {
      // A converter may be unable to write the generated value.
      const valid = await Promise.try(() => this.#converter.write(data, this.#input)).catch(() => null);
      const value = valid !== null && this.#random.chance(0.3) ? this.#mutate(valid) : valid;
      records.push({ ...this.#metadata(), value });
      if (this.#random.chance(0.1)) records.push(await this.#ordinary());
    }
    for (let n = 0; n < 4; n++)
      records.push({ key: null, value: this.#attacks[this.#attack++ % this.#attacks.length]! });
    return records;
  }

  async #ordinary(): Promise<FuzzRecord> {
    const value = { ordinary_n: this.#count++, ordinary_city: this.#pick(CITIES) };
    const schema = this.#input === 'json' ? undefined : ORDINARY;
    return {
      key: Buffer.from(ORDINARY_KEY),
      value: await this.#converter.write({ schema, value }, this.#input),
    };
  }

  #randomData(count: number): Data[] {
    const sample = <T>(arbitrary: fc.Arbitrary<T>, numRuns: number): T[] =>
      fc.sample(arbitrary, { numRuns, seed: this.#random.integer(2 ** 31) });
    if (this.#input === 'json') {
      // These names are the columns of the sinks that need "columns".
      const row = fc.record({ a: jsonArbitrary, b: jsonArbitrary, c: jsonArbitrary }, { requiredKeys: [] });
      return sample(fc.oneof(row, jsonArbitrary), count).map((value) => ({ schema: undefined, value }));
    }
    return sample(structSchemaArbitrary(), SCHEMAS_PER_ROUND).flatMap((schema) =>
      sample(valueArbitrary(schema), Math.ceil(count / SCHEMAS_PER_ROUND)).map((value) => ({
        schema,
        value,
      })),
    );
  }

  #metadata(): Omit<FuzzRecord, 'value'> {
    const random = this.#random;
    const key = this.#pick([null, random.bytes(random.integer(20)), Buffer.from(`k${random.integer(100)}`)]);
    if (random.chance(0.02)) return { key, timestamp: this.#pick([0, 1, 4e12]) };
    return random.chance(0.02) ? { key, headers: range(2000, (n) => [`h${n}`, '\0']) } : { key };
  }

  #mutate(valid: Uint8Array): Uint8Array {
    const random = this.#random;
    const at = random.integer(valid.length);
    const bytes = Buffer.from(valid);
    const isJson = this.#input === 'json' || this.#input === 'envelope';
    if (isJson && random.chance(0.6)) {
      const tokens = bytes.toString().split(/("(?:[^"\\]|\\.)*"|[\w.+-]+)/);
      tokens[2 * random.integer(Math.max(1, tokens.length >> 1)) + 1] = this.#pick(TOKENS);
      return Buffer.from(tokens.join(''));
    }
    if (random.chance(0.2)) return bytes.subarray(0, at);
    if (random.chance(0.3))
      return Buffer.concat([bytes.subarray(0, at), Buffer.from('feffffff0f', 'hex'), bytes.subarray(at)]);
    bytes[at] = random.integer(256);
    return bytes;
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.integer(choices.length)]!;
  }
}

function attacks(input: Input, registry: TestRegistry): Uint8Array[] {
  const framed = (type: string, schema: string, body: Uint8Array | number[]): Uint8Array => {
    const header = Buffer.alloc(5);
    header.writeInt32BE(registry.inject(type, schema), 1);
    return Buffer.concat([header, Buffer.from(body)]);
  };
  const hugeCount = [0xfe, 0xff, 0xff, 0xff, 0x0f];
  if (input === 'avro') {
    const record = (type: unknown): string =>
      JSON.stringify({ type: 'record', name: 'R', fields: [{ name: 'v', type }] });
    return [
      framed('AVRO', record({ type: 'array', items: 'string' }), hugeCount),
      framed('AVRO', record({ type: 'array', items: 'null' }), [...hugeCount, 0]),
      framed('AVRO', record(['null', 'R']), Buffer.alloc(100_000, 2)),
      framed('AVRO', record({ type: 'bytes', logicalType: 'decimal', precision: 5e8, scale: 5e8 }), [2, 1]),
      framed('AVRO', record({ type: 'long', logicalType: 'timestamp-millis' }), [...Array(9).fill(0xff), 1]),
      framed('AVRO', '{', [0]),
    ];
  }
  if (input === 'protobuf') {
    const schema = 'syntax = "proto3"; message R { repeated R r = 1; repeated int64 n = 2; string s = 3; }';
    return [
      framed('PROTOBUF', schema, [0, 0x12, ...hugeCount]),
      framed('PROTOBUF', schema, [0, ...range(100_000, (n) => (n % 2 === 0 ? 0x0a : 0))]),
      framed('PROTOBUF', schema, [0, 0x1a, 2, 0xff, 0xfe]),
      framed('PROTOBUF', schema, hugeCount),
    ];
  }
  const wide = range(1700, (n) => `f${n}`);
  if (input === 'json')
    return [
      ...[{ '': 1 }, { 'a\0b': 1 }, Object.fromEntries(wide.map((name) => [name, 1]))].map(json),
      ...[{ a: 'x'.repeat(LARGE) }, { ['k'.repeat(LARGE)]: 1 }, { a: range(100_000, () => ({})) }].map(json),
      ...[{ ordinary_city: 'é'.repeat(200) }, { c: 9e15 }, { a: 'two\nlines' }].map(json),
      Buffer.from(`${'['.repeat(100_000)}${']'.repeat(100_000)}`),
      Buffer.from(`${'{"a":'.repeat(150)}1${'}'.repeat(150)}`),
      Buffer.from(`{"b":${'9'.repeat(LARGE)}}`),
      Buffer.alloc(1_040_000, '{'),
    ];
  const envelope = (field: object, value: unknown): Uint8Array =>
    json({ schema: { type: 'struct', fields: [{ field: 'v', ...field }] }, payload: { v: value } });
  const wideStruct = {
    type: 'struct',
    optional: true,
    fields: wide.map((field) => ({ field, type: 'int8', optional: true })),
  };
  let defaults: object = { type: 'int32', default: 1 };
  for (let n = 0; n < 10; n++) defaults = { type: 'array', items: defaults, default: Array(10).fill(null) };
  return [
    envelope(defaults, null),
    envelope(
      { type: 'bytes', name: 'org.apache.kafka.connect.data.Decimal', parameters: { scale: '500000000' } },
      'AQ==',
    ),
    envelope({ type: 'array', items: wideStruct }, Array(100_000).fill(null)),
    envelope(
      { type: 'array', items: wideStruct },
      range(100_000, () => ({})),
    ),
    envelope({ type: 'string' }, 'x'.repeat(LARGE)),
    envelope({ type: 'string', field: 'k'.repeat(100_000), optional: true }, null),
    envelope({ type: 'int64', name: 'org.apache.kafka.connect.data.Timestamp' }, 9e15),
    json({ schema: wideStruct, payload: {} }),
    json({ schema: null, payload: { a: 1 } }),
  ];
}
