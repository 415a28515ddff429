// Sends samples of every type through every converter, a broker and every sink, and checks what was stored.
//
//     sample ─> converter ─> topic ─> converter ─> sink ─> destination ─> readers.py ─> compare.py
//
// Invariants: every record is either stored exactly once with its exact value, or is in the dead-letter queue
// with an error that blames the record. The only exception is a schemaless value that PostgreSQL converts to
// the
// type of an existing column, which is reported as such. Anything else is a violation.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { cdcConnectors } from '@moldau/cdc';
import { connect, type Kafka } from '@moldau/client';
import { type DataSchema, startConnectors } from '@moldau/connect';
import { CONVERTERS, planConversion } from '@moldau/connect/test-support/internals';
import {
  BOUNDARY_VALUES,
  schemaArbitrary,
  startTestRegistry,
  type TypeSamples,
  valueArbitrary,
} from '@moldau/connect/test-support';
import { NodeClock } from '@moldau/runtime/node';
import { startBroker } from '@moldau/testing';
import fc from 'fast-check';
import { poll } from '@moldau/runtime/test-support';
import type { Destinations, Sink } from './destinations.ts';

export interface MatrixOptions {
  readonly destinations: Destinations;
  readonly sinks: readonly Sink[];
  readonly seed: number;
  /** Random values for each type, and number of random nested schemas. */
  readonly randomValues: number;
  readonly onProgress: (message: string) => void;
}

export interface Outcome {
  /** The row of the matrix. */
  readonly type: string;
  /**
   * Whether the value is a boundary value. Only those are published, because they are the same in every run.
   */
  readonly boundary: boolean;
  readonly converter: string;
  readonly sink: Sink;
  readonly result: 'exact' | 'converted' | 'rejected' | 'violation';
  /** The native type of a stored value, the error of a rejected one, or the description of a violation. */
  readonly detail: string;
}

interface Sample {
  readonly type: string;
  readonly boundary: boolean;
  /** Each type has a separate field, so that one table, index or file can hold all types. */
  readonly field: string;
  readonly schema: DataSchema | undefined;
  readonly value: unknown;
}

/** A converter with its configs, and the samples that go through it in one topic. */
interface Route {
  readonly label: string;
  readonly converter: string;
  readonly config: Readonly<Record<string, string>>;
  /** Whether the record's value is the sample itself instead of a struct. */
  readonly bare: boolean;
  readonly samples: readonly Sample[];
}

interface EncodedTopic {
  readonly topic: string;
  readonly route: Route;
  /** The samples that the converter wrote. The index is both the offset and the ID. */
  readonly sent: readonly Sample[];
  /** For compare.py, as JSON text. */
  readonly inputs: readonly string[];
  readonly unwritable: ReadonlyMap<Sample, unknown>;
}

/** The rows of the matrix. In the last four, the first value decides the type of the column or field. */
export const ROWS: readonly TypeSamples[] = [
  ...BOUNDARY_VALUES,
  ...Object.entries({
    number: [7, '7', 'text', true],
    string: ['text', 7, true, { a: 1 }],
    boolean: [true, 'yes', 1, 'text'],
    document: [{ a: 1 }, '{"a":1}', '7', 'text', 7],
  }).map(([first, values]) => ({ name: `schemaless ${first}, then other types`, schema: undefined, values })),
];

const BARE_CONVERTERS: Readonly<Record<string, string>> = {
  int16: 'short',
  int32: 'integer',
  int64: 'long',
  float32: 'float',
  float64: 'double',
  boolean: 'boolean',
  string: 'string',
  bytes: 'bytes',
};
/** Errors that a converter or sink raises on purpose. A TypeError or RangeError is an accident. */
const CLEAR_ERRORS = new Set(['DataError', 'RecordError']);
const TIMEOUT_MS = 300_000;

export async function runMatrix(options: MatrixOptions): Promise<readonly Outcome[]> {
  const { destinations, sinks } = options;
  await using registry = await startTestRegistry();
  await using broker = await startBroker();
  await using kafka = connect({ brokers: broker.brokers, requestTimeout: 120_000 });
  const run = `r${process.pid}`;
  const produced: EncodedTopic[] = [];
  for (const [at, route] of createRoutes(options, registry.url).entries())
    produced.push(await produce(kafka, `${run}_${at}`, route));
  const outcomes: Outcome[] = [];
  for (const sink of sinks) {
    // Parquet and Avro files need a schema or "columns", and reject a config that can have neither.
    const topics = produced.filter(
      ({ route }) => route.label !== 'JSON' || !['parquet', 'avro'].includes(sink),
    );
    options.onProgress(`${sink}: writing ${topics.length} topics`);
    const deadLetters = await runSink(kafka, destinations, sink, topics);
    const jobs = topics.map(
      ({ topic, inputs }) =>
        `{"location":${JSON.stringify(destinations.locate(sink, topic))},"inputs":[${inputs.join()}]}`,
    );
    const file = join(destinations.directory, 'jobs.json');
    writeFileSync(file, `[${jobs.join()}]`);
    const stored = JSON.parse(
      await destinations.python('compare.py', file),
    ) as readonly (readonly ComparedRecord[])[];
    for (const [at, topic] of topics.entries())
      outcomes.push(...classifyResults(topic, sink, stored[at]!, deadLetters));
  }
  return outcomes;
}

function createRoutes({ seed, randomValues }: MatrixOptions, registryUrl: string): readonly Route[] {
  const random = (schema: DataSchema | undefined, count: number, salt: number): readonly unknown[] =>
    fc.sample(valueArbitrary(schema), { seed: seed + salt, numRuns: count, unbiased: true });
  const boundary = ROWS.flatMap(({ name: type, schema, values }, at) =>
    values.map((value) => ({ type, boundary: true, field: `v${at}`, schema, value })),
  );
  // Avro and Protobuf would rename other field names, which the comparison would report as a loss.
  const names = fc.constantFrom('a', 'b', 'price', '__proto__', 'constructor', 'toString');
  const nested = fc
    .sample(
      schemaArbitrary({ names }).filter(({ type }) => ['struct', 'array', 'map'].includes(type)),
      { seed, numRuns: randomValues },
    )
    .map((schema) => ({ name: 'random nested type', schema }));
  const generated = [...BOUNDARY_VALUES, ...nested].flatMap(({ name: type, schema }, at) => {
    const values = random(schema, at < BOUNDARY_VALUES.length ? randomValues : 3, at);
    // Random schemaless values differ in type, so most of them would conflict in one field.
    return values.map((value, index) => ({
      type,
      boundary: false,
      field: schema === undefined ? `v${at}_${index % 8}` : `v${at}`,
      schema,
      value,
    }));
  });
  const registry = { 'schema.registry.url': registryUrl };
  const converters: readonly (readonly [string, string, Route['config']])[] = [
    ['JSON', 'json', {}],
    ['JSON with schema', 'json', { 'schemas.enable': 'true' }],
    ['JSON with schema, NUMERIC', 'json', { 'schemas.enable': 'true', 'decimal.format': 'NUMERIC' }],
    ['Avro', 'avro', registry],
    ['Protobuf', 'protobuf', registry],
    ['JSON Schema', 'json-schema', registry],
  ];
  const routes = [
    // Random values use separate topics, so that they cannot influence the published results.
    ...converters.flatMap(([label, converter, config]) =>
      [boundary, generated].map((all): Route => {
        const samples = converter === 'json' ? all : all.filter(({ schema }) => schema !== undefined);
        return { label, converter, config, bare: false, samples };
      }),
    ),
    ...Object.entries(BARE_CONVERTERS).map(([type, converter]): Route => {
      const samples = [...boundary, ...generated].filter((sample) => sample.type === type);
      return { label: 'Primitive', converter, config: {}, bare: true, samples };
    }),
  ];
  const missing = CONVERTERS.find(({ name }) => !routes.some(({ converter }) => converter === name));
  if (missing !== undefined) throw new Error(`The matrix does not cover the converter ${missing.name}.`);
  return routes.filter(({ samples }) => samples.length > 0);
}

async function produce(kafka: Kafka, topic: string, route: Route): Promise<EncodedTopic> {
  const names = {
    'key.converter': undefined,
    'value.converter': route.converter,
    transforms: [],
    predicates: [],
  };
  const plan = planConversion(names, converterConfig(route), { connector: topic, providers: new Map() }, []);
  const converter = plan(new NodeClock()).value!;
  const schemaless = route.converter === 'json' && route.config['schemas.enable'] === undefined;
  const rowSchemas = new Map<string, DataSchema>();
  const [sent, inputs, records]: [Sample[], string[], { key: null; value: Uint8Array | null }[]] = [
    [],
    [],
    [],
  ];
  const unwritable = new Map<Sample, unknown>();
  for (const sample of route.samples) {
    const { field, schema, value } = sample;
    const id = sent.length;
    if (schema !== undefined && !rowSchemas.has(field))
      rowSchemas.set(field, {
        type: 'struct',
        name: 'Row',
        fields: [
          { field: 'id', type: 'int64' },
          { ...schema, field, optional: true },
        ],
      });
    const data = route.bare
      ? { schema, value }
      : { schema: rowSchemas.get(field), value: { id, [field]: value } };
    let bytes: Uint8Array | null;
    try {
      bytes = await converter.write(data, topic);
    } catch (error) {
      unwritable.set(sample, error);
      continue;
    }
    // Without a schema, the input of the sink is the JSON text in the topic.
    const connection = schemaless
      ? Buffer.from(bytes!).toString().replace(`"${field}":`, `"field":"${field}","value":`)
      : undefined;
    inputs.push(connection ?? JSON.stringify({ id, field, schema, value: toPhysicalValue(schema, value) }));
    records.push({ key: null, value: bytes });
    sent.push(sample);
  }
  await kafka.admin.topics.create({ topic, partitions: 1 });
  await using producer = kafka.producer();
  await producer.sendMany(topic, records);
  return { topic, route, sent, inputs, unwritable };
}

function converterConfig({ config }: Route): Record<string, string> {
  return Object.fromEntries(
    Object.entries(config).map(([name, value]) => [`value.converter.${name}`, value]),
  );
}

/** Encodes a value for compare.py without interpreting it. */
function toPhysicalValue(schema: DataSchema | undefined, value: unknown): unknown {
  if (value === null || schema === undefined) return value;
  if (value instanceof Date) return { millis: value.getTime() };
  if (value instanceof Uint8Array) return Buffer.from(value).toString('hex');
  if (schema.type === 'float' || schema.type === 'double')
    return Object.is(value, -0) ? '-0' : (value as number).toString();
  if (schema.type === 'array') return (value as unknown[]).map((item) => toPhysicalValue(schema.items, item));
  if (schema.type !== 'struct' && schema.type !== 'map') return value;
  const entries: [unknown, unknown][] = value instanceof Map ? [...value] : Object.entries(value as object);
  if (schema.type === 'map') return entries.map(([key, each]) => [key, toPhysicalValue(schema.values, each)]);
  return Object.fromEntries(
    entries.map(([name, each]) => [
      name,
      toPhysicalValue(
        schema.fields!.find(({ field }) => field === name),
        each,
      ),
    ]),
  );
}

interface DeadLetter {
  readonly errorName: string;
  readonly message: string;
}

/** Returns the dead letters by `topic+offset`. */
async function runSink(
  kafka: Kafka,
  destinations: Destinations,
  sink: Sink,
  topics: readonly EncodedTopic[],
): Promise<ReadonlyMap<string, readonly DeadLetter[]>> {
  const deadLetterTopic = `dead-letters-${sink}`;
  await kafka.admin.topics.create({ topic: deadLetterTopic, partitions: 1 });
  const connectors = topics.map(({ topic, route }) => {
    const toStruct = {
      transforms: 'hoist,id',
      'transforms.hoist.type': 'org.apache.kafka.connect.transforms.HoistField$Value',
      'transforms.hoist.field': route.samples[0]!.field,
      'transforms.id.type': 'org.apache.kafka.connect.transforms.InsertField$Value',
      'transforms.id.offset.field': 'id',
    };
    const config = {
      ...destinations.config(sink, topic),
      topics: topic,
      'errors.tolerance': 'all',
      'errors.deadletterqueue.topic.name': deadLetterTopic,
      'value.converter': route.converter,
      ...converterConfig(route),
      ...(route.bare ? toStruct : {}),
    };
    return [`${sink}-${topic}`, config] as const;
  });
  await using running = await startConnectors({
    plugins: cdcConnectors,
    kafka,
    connectors: Object.fromEntries(connectors),
  });
  running.stopped.catch(() => {});
  const unfinished = () =>
    running.status.connectors.filter(
      ({ records, skipped, lag }, at) => lag > 0 || records + skipped < topics[at]!.sent.length,
    );
  const failed = () => unfinished().find(({ state }) => state === 'failed');
  await poll(() => unfinished().length === 0 || failed() !== undefined, {
    timeoutMs: TIMEOUT_MS,
    intervalMs: 100,
  });
  const stuck = failed() ?? unfinished()[0];
  if (stuck !== undefined) throw new Error(`A connector did not finish: ${JSON.stringify(stuck)}`);
  await running.close();
  const letters = new Map<string, DeadLetter[]>();
  const partition = { topic: deadLetterTopic, partition: 0 };
  const { offset: end } = await kafka.admin.offsets.list({ ...partition, at: 'latest' });
  if (end === 0) return letters;
  for await (const { headers, offset } of kafka.consumer({ assign: [{ ...partition, offset: 0 }] })) {
    const header = (name: string): string => headers.text(`__connect.errors.${name}`) ?? '';
    const key = `${header('topic')}+${header('offset')}`;
    letters.set(key, [
      ...(letters.get(key) ?? []),
      { errorName: header('exception.class.name'), message: header('exception.message') },
    ]);
    if (offset + 1 === end) break;
  }
  return letters;
}

/** A stored record, as compare.py describes it. */
interface ComparedRecord {
  readonly id: number;
  readonly type: string | null;
  readonly difference: string | null;
  readonly converted: boolean;
}

function classifyResults(
  { topic, route, sent, unwritable }: EncodedTopic,
  sink: Sink,
  stored: readonly ComparedRecord[],
  deadLetters: ReadonlyMap<string, readonly DeadLetter[]>,
): readonly Outcome[] {
  const byId = Map.groupBy(stored, ({ id }) => id);
  const outcome = (
    { type, boundary }: Sample,
    rows: readonly ComparedRecord[],
    errors: readonly DeadLetter[],
  ): Outcome => {
    const cell = { type, boundary, converter: route.label, sink };
    const [[row], [error]] = [rows, errors];
    if (rows.length + errors.length !== 1)
      return {
        ...cell,
        result: 'violation',
        detail: `stored ${rows.length} times and rejected ${errors.length} times`,
      };
    if (error !== undefined)
      return CLEAR_ERRORS.has(error.errorName)
        ? { ...cell, result: 'rejected', detail: error.message }
        : { ...cell, result: 'violation', detail: `unclear error: ${error.errorName}: ${error.message}` };
    return row!.difference === null
      ? { ...cell, result: row!.converted ? 'converted' : 'exact', detail: row!.type ?? '' }
      : { ...cell, result: 'violation', detail: row!.difference };
  };
  return [
    ...sent.map((sample, id) => outcome(sample, byId.get(id) ?? [], deadLetters.get(`${topic}+${id}`) ?? [])),
    ...[...unwritable].map(([sample, error]) =>
      outcome(sample, [], [{ errorName: (error as Error).name, message: (error as Error).message }]),
    ),
  ];
}
