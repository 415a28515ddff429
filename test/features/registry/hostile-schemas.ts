// The schemas of the `hostile` part. Each is small enough to pass the limit on the request size.

export interface HostileSchema {
  readonly name: string;
  readonly schemaType: 'AVRO' | 'PROTOBUF' | 'JSON';
  readonly schema: string;
  readonly references?: readonly { name: string; subject: string; version: number }[];
  /** A valid schema that is registered first, so that the hostile one is compared with it. */
  readonly previous?: string;
  /** Matches the error message, so that a mistake in the schema cannot pass as a rejection. */
  readonly reason: RegExp;
}

/** The places that a careless resolver would read. Each has a valid schema of its format. */
export interface Baits {
  readonly url: string;
  readonly jsonFile: string;
  readonly protoFile: string;
}

/** The reason for a schema that keeps the analyzer busy until its thread is stopped. */
export const ANALYZER_LIMIT = /of CPU time|of memory/;

const range = <T>(count: number, create: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, index) => create(index));
const nest = (depth: number, open: string, inner: string, close: string): string =>
  open.repeat(depth) + inner + close.repeat(depth);
const toText = (schema: unknown): string => (typeof schema === 'string' ? schema : JSON.stringify(schema));

const json = (name: string, schema: unknown, reason: RegExp): HostileSchema => ({
  name: `JSON Schema: ${name}`,
  schemaType: 'JSON',
  schema: toText(schema),
  reason,
});
const avro = (name: string, schema: unknown, reason: RegExp): HostileSchema => ({
  name: `Avro: ${name}`,
  schemaType: 'AVRO',
  schema: toText(schema),
  reason,
});
const protobuf = (name: string, body: string, reason: RegExp): HostileSchema => ({
  name: `Protobuf: ${name}`,
  schemaType: 'PROTOBUF',
  schema: `syntax = "proto3"; ${body}`,
  reason,
});

/** The subject under which each schema is registered. */
export const subjectOf = (name: string): string => name.replaceAll(/\W+/g, '-');

export function hostileSchemas(baits: Baits): HostileSchema[] {
  const plain = [
    json('own version', '{}', /./),
    avro('own version', '"int"', /./),
    protobuf('own version', '', /./),
  ];
  const selfReferences = plain.map((item) => ({
    ...item,
    references: [{ name: 'self', subject: subjectOf(item.name), version: 1 }],
    reason: /reference/i,
  }));
  return [...selfReferences, ...jsonSchemas(baits), ...avroSchemas(baits), ...protobufSchemas(baits)];
}

function jsonSchemas({ url, jsonFile }: Baits): HostileSchema[] {
  const chain = (length: number, create: (next: object) => object): object => ({
    $ref: '#/$defs/0',
    $defs: {
      ...Object.fromEntries(range(length, (index) => [index, create({ $ref: `#/$defs/${index + 1}` })])),
      [length]: { type: 'string' },
    },
  });
  const product = {
    allOf: range(40, (index) => ({ anyOf: [{ required: [`a${index}`] }, { required: [`b${index}`] }] })),
  };
  return [
    json('reference to itself', { $ref: '#' }, /cycle/),
    json(
      'cycle of definitions',
      { $defs: { a: { not: { $ref: '#/$defs/b' } }, b: { $ref: '#/$defs/a' } } },
      /cycle/,
    ),
    json('remote reference', { $ref: `${url}/a.json` }, /never downloaded/),
    json('remote host name', { $ref: 'https://schemas.example.com/a.json' }, /never downloaded/),
    json(
      'remote base',
      { $schema: `${url}/meta`, $id: `${url}/a.json`, items: { $ref: 'b.json' } },
      /never downloaded/,
    ),
    json('remote dynamic reference', { $dynamicRef: `${url}/a.json#a` }, /never downloaded/),
    json('file reference', { $ref: `file://${jsonFile}` }, /never downloaded/),
    json('deep nesting', nest(50_000, '{"not":', '{}', '}'), /nested/),
    json(
      'long chain of references',
      chain(20_000, (next) => next),
      /nested/,
    ),
    json('huge enum', { enum: range(100_000, (index) => index) }, /limit/),
    json('huge number', '{"multipleOf":1e999999999}', /exponent/),
    json('many subschemas', { anyOf: range(200_000, () => ({})) }, /subschemas/),
    json(
      'exponential expansion',
      chain(40, (next) => ({ allOf: [next, next] })),
      /subschemas/,
    ),
    {
      ...json('exponential comparison', { type: 'string' }, /cannot be compared/),
      previous: toText(product),
    },
    json('nested quantifiers', { pattern: '^(?!b)(a+)+$' }, /exponential/),
    json('overlapping alternatives', { patternProperties: { '^(?!c)(ab|a|b)*$': {} } }, /exponential/),
    json(
      'catastrophic lookahead',
      { propertyNames: { pattern: String.raw`^(?=(\w+\s?)*$)` } },
      /exponential/,
    ),
    json('deeply nested pattern', { pattern: nest(4000, '(', 'a', ')') }, /nested/),
    // No static limit rejects this schema, so it shows that the analyzer's own limits apply.
    json(
      'slow patterns',
      { anyOf: range(5000, (index) => ({ pattern: `(a{90000}${index})+` })) },
      ANALYZER_LIMIT,
    ),
  ];
}

function avroSchemas({ url }: Baits): HostileSchema[] {
  const record = (name: string, fields: object[]): object => ({ type: 'record', name, fields });
  // The default of each record is checked against two records of the next level.
  let doubling = record('R0', []);
  for (let level = 1; level <= 40; level++)
    doubling = record(`R${level}`, [
      { name: 'a', type: doubling, default: {} },
      { name: 'b', type: `R${level - 1}`, default: {} },
    ]);
  return [
    avro('cyclic default', record('Loop', [{ name: 'next', type: 'Loop', default: {} }]), /default/),
    avro('remote type', record('A', [{ name: 'a', type: `${url}/a.avsc` }]), /type|name/i),
    avro('deep nesting', nest(20_000, '{"type":"array","items":', '"int"', '}'), /nested/),
    avro('huge enum', { type: 'enum', name: 'E', symbols: range(80_000, (index) => `S${index}`) }, /symbols/),
    avro('exponential default', doubling, /default/),
  ];
}

function protobufSchemas({ url, protoFile }: Baits): HostileSchema[] {
  const recursiveOption = `import "google/protobuf/descriptor.proto"; message A { A a = 1; }
    extend google.protobuf.FileOptions { A a = 50000; }`;
  const values = range(50_000, (index) => `V${index}=${index};`).join('');
  return [
    protobuf('remote import', `import "${url}/a.proto"; message A {}`, /import/i),
    protobuf('file import', `import "${protoFile}"; message A {}`, /import/i),
    protobuf('deep nesting', nest(50_000, 'message A {', '', '}'), /nest/),
    protobuf(
      'deeply nested option',
      `${recursiveOption} option (a) = ${nest(50_000, '{a:', '{}', '}')};`,
      /recursion limit/,
    ),
    protobuf('huge enum', `enum E {${values}}`, /values/),
    { ...protobuf('garbage descriptor', '', /./), schema: Buffer.alloc(500_000, 0x23).toString('base64') },
  ];
}
