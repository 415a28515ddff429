// Compares every transform and predicate with the output of Apache Kafka's implementation for the same
// records. test/features/connect/KafkaTransforms.java generates kafka-transforms.golden.jsonl.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { Data } from '@moldau/schemas/data/schema';
import { openConverter } from '../../test-support/open-converter.ts';
import { planTransforms, PREDICATES, TRANSFORMS } from './transform-chain.ts';

interface Outcome {
  readonly topic?: string;
  readonly key?: unknown;
  readonly value?: unknown;
  readonly headers?: readonly (readonly [string, string | null])[];
  readonly dropped?: true;
  readonly error?: string;
}

interface Case {
  readonly settings: Readonly<Record<string, string>>;
  readonly record: {
    readonly topic?: string;
    readonly partition?: number;
    readonly offset?: number;
    readonly timestamp?: number;
    readonly key: unknown;
    readonly value: unknown;
    readonly headers?: readonly (readonly [string, string])[];
  };
  readonly kafka: Outcome;
}

interface ClassDefaults {
  readonly class: string;
  /** The default value of each config, by name. */
  readonly kafka: Readonly<Record<string, string>>;
}

const LINES = readFileSync(new URL('kafka-transforms.golden.jsonl', import.meta.url), 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line) as Pick<Case, 'record'> | Omit<Case, 'record'> | ClassDefaults);

/** A record is the input of the cases that follow it. */
function* listCases(): Generator<Case> {
  let record: Case['record'] | undefined;
  for (const line of LINES) {
    if ('record' in line) record = line.record;
    else if ('settings' in line) yield { ...line, record: record! };
  }
}

const converter = openConverter('JsonConverter');

function read(envelope: unknown): Data {
  if (envelope === null) return { schema: undefined, value: null };
  return converter.read(Buffer.from(JSON.stringify(envelope)), 'clicks') as Data;
}

function written(data: Data): unknown {
  const bytes = converter.write(data, 'clicks') as Uint8Array | null;
  return bytes === null ? null : JSON.parse(Buffer.from(bytes).toString());
}

/** Removes `optional: false`, which Kafka writes although it is the default. */
function normalize(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value), (key, testCase: unknown) =>
    key === 'optional' && testCase === false ? undefined : testCase,
  );
}

function runCase({ settings, record }: Case): Outcome {
  // The golden file is from Debezium 2, which had this default. vendor-transforms.test.ts covers today's.
  const isUnwrap = settings['transforms.a.type']!.endsWith('ExtractNewRecordState');
  const config: Case['settings'] = {
    ...(isUnwrap && { 'transforms.a.delete.handling.mode': 'drop' }),
    ...settings,
  };
  const errors: string[] = [];
  const names = (name: string): readonly string[] => config[name]?.split(',') ?? [];
  const transform = planTransforms(
    { transforms: names('transforms'), predicates: names('predicates') },
    config,
    { connector: 'test', providers: new Map() },
    errors,
  );
  if (errors.length > 0) return { error: errors.join(' ') };
  try {
    const { topic = 'clicks', partition, offset, timestamp, headers = [] } = record;
    const [key, value] = [read(record.key), read(record.value)];
    const output = transform!({ topic, partition, offset, timestamp, key, value, headers });
    if (output === undefined) return { dropped: true };
    return {
      topic: output.topic,
      key: written(output.key),
      value: written(output.value),
      headers: output.headers.map(([name, testCase]) => [name, testCase === null ? null : String(testCase)]),
    };
  } catch (error) {
    return { error: (error as Error).message };
  }
}

// vendor-transforms.test.ts and the `cdc` suite cover these. The golden file has no results for them.
const WITHOUT_ORACLE = new Set([
  'ExtractNewDocumentState',
  'TombstoneHandler',
  'UnwrapFromEnvelope',
  'EventRouter',
  'ByLogicalTableRouter',
  'ToLogicalTopicRouter',
  'DecodeLogicalDecodingMessageContent',
]);

for (const { name } of TRANSFORMS.filter((testCase) => !WITHOUT_ORACLE.has(testCase.name)))
  void test(`${name} produces the same output as Kafka's`, () => {
    const cases = [...listCases()].filter(
      ({ settings: config }) => config['transforms.a.type']!.split('.').at(-1)!.split('$')[0] === name,
    );
    assert.ok(cases.length > 0);
    let overflows = 0;
    for (const testCase of cases) {
      const ours = runCase(testCase);
      const [actual, expected] = [ours, testCase.kafka].map((outcome) =>
        outcome.error === undefined ? normalize(outcome) : 'an error',
      );
      // Java wraps or clamps an integer that is out of range. We reject the record.
      if (
        name === 'Cast' &&
        testCase.kafka.error === undefined &&
        /The integer -?\d+ is outside the range/.test(ours.error ?? '')
      )
        overflows++;
      else assert.deepEqual(actual, expected, JSON.stringify({ ...testCase, ours }));
    }
    assert.equal(overflows, name === 'Cast' ? 12 : 0);
  });

void test("supports every config of Kafka's transforms, with the same default", () => {
  const all = new Map([...TRANSFORMS, ...PREDICATES].map((testCase) => [testCase.name, testCase.configDef]));
  for (const { class: name, kafka } of LINES.filter((line): line is ClassDefaults => 'class' in line)) {
    const config = all.get(name.split('.').at(-1)!.split('$')[0]!);
    const ours = Object.entries(config!).map(([name, { default: value, optional }]) => {
      const none = optional ? 'null' : 'needed';
      const text = Array.isArray(value) ? (value as readonly string[]).join() : JSON.stringify(value);
      return [name, text?.replaceAll('"', '') ?? none];
    });
    assert.deepEqual(Object.fromEntries(ours), kafka, name);
  }
});
