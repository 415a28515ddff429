// Runs cases on Kafka's classes and on Moldau's, and returns the results in a comparable form.
//
// Invariants: only a DataError is treated as a rejected record. Any other error from Moldau aborts the suite.

import assert from 'node:assert/strict';
import { type Data, planTransforms } from '@moldau/connect/test-support/internals';
import { DataError, parseJson } from '@moldau/connect';
import { openConverter } from '@moldau/connect/test-support';
import { envelopeSchemaText } from '@moldau/schemas/data/json-envelope';
import { JavaPrograms } from '../../../robustness/crash/java-programs.ts';
import { type Case, JSON_CONVERTER } from './cases.ts';
import { normalize, toNotation } from './notation.ts';

/** A line of KafkaParity.java's output. */
export interface Result {
  readonly error?: string;
  /** What a converter wrote, in hexadecimal. */
  readonly bytes?: string | null;
  readonly topic?: string;
  readonly key?: PrintedData;
  readonly value?: PrintedData;
  readonly headers?: unknown;
}

const TOPIC = 'clicks';

/** Returns a case as a line of KafkaParity.java's input. */
export function caseText({ data, ...rest }: Case): string {
  if (data === undefined) return JSON.stringify(rest);
  const { schema, value } = printed(data);
  return JSON.stringify({ ...rest, value, schema: parseJson(schema ?? 'null') });
}

/** Runs KafkaParity.java. */
export async function askKafka(inputs: readonly string[]): Promise<string[]> {
  const programs = await JavaPrograms.install('connect-parity', import.meta.dirname);
  const lines = (await programs.run('KafkaParity', [], inputs.join('\n'), 600_000)).trim().split('\n');
  assert.equal(lines.length, inputs.length);
  return lines;
}

export function ourResult(test: Case): Result {
  try {
    return test.timestamp === undefined ? convert(test) : transform(test);
  } catch (error) {
    if (error instanceof DataError) return { error: error.message };
    throw new Error(`Unexpected error for ${caseText(test)}`, { cause: error });
  }
}

function convert({ className, config, data, bytes }: Case): Result {
  const converter = openConverter(className, config);
  if (data === undefined)
    return { value: printed(converter.read(Buffer.from(bytes!, 'hex'), TOPIC) as Data) };
  const written = converter.write(data, TOPIC) as Uint8Array | null;
  return { bytes: written === null ? null : Buffer.from(written).toString('hex') };
}

function transform({ className, config, data, timestamp }: Case): Result {
  const problems: string[] = [];
  const entries = Object.entries({ ...config, type: className });
  const apply = planTransforms(
    { transforms: ['a'], predicates: [] },
    Object.fromEntries(entries.map(([name, value]) => [`transforms.a.${name}`, value])),
    { connector: 'test', providers: new Map() },
    problems,
  );
  assert.deepEqual(problems, []);
  const key = { schema: undefined, value: null };
  const record = apply!({
    topic: TOPIC,
    partition: 3,
    offset: 7,
    timestamp,
    key,
    value: data!,
    headers: [],
  })!;
  return {
    topic: record.topic,
    key: printed(record.key),
    value: printed(record.value),
    headers: record.headers,
  };
}

/** JSON is compared as parsed values, so key order and the spelling of a float are ignored. */
export function comparable({ className }: Case, { bytes, key, value, ...rest }: Result): unknown {
  const json = (text: string | null): unknown => toNotation(parseJson(text ?? 'null'));
  const data = (each: PrintedData | undefined): unknown =>
    each && { schema: json(each.schema), value: normalize(each.value) };
  if (typeof bytes !== 'string') return { ...rest, bytes, key: data(key), value: data(value) };
  const buffer = Buffer.from(bytes, 'hex');
  return className === JSON_CONVERTER
    ? { json: json(buffer.toString()) }
    : { bytes: buffer.toString('latin1') };
}

interface PrintedData {
  /** The JSON text of the schema in an envelope. */
  readonly schema: string | null;
  readonly value: unknown;
}

function printed({ schema, value }: Data): PrintedData {
  return {
    schema: schema === undefined ? null : envelopeSchemaText(schema),
    value: toNotation(value, schema),
  };
}
