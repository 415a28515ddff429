// Compares every transform and predicate with the output of Apache Kafka's implementation for the same
// records. test/connect/KafkaTransforms.java generates kafka-transforms.golden.jsonl.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { Data } from '../data/schema.ts';
import { openConverter } from '../testing/open-converter.ts';
import { TRANSFORMS } from './known-transforms.ts';
import { planTransforms } from './plan-transforms.ts';
import { PREDICATES } from './predicates.ts';

interface Answer {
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
  readonly kafka: Answer;
}

interface SettingsOfClass {
  readonly class: string;
  /** The default value of each config, by name. */
  readonly kafka: Readonly<Record<string, string>>;
}

const LINES = readFileSync(new URL('kafka-transforms.golden.jsonl', import.meta.url), 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line) as Case | SettingsOfClass);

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
function bare(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value), (key, each: unknown) =>
    key === 'optional' && each === false ? undefined : each,
  );
}

function answerTo({ settings, record }: Case): Answer {
  const problems: string[] = [];
  const names = (setting: string): readonly string[] => settings[setting]?.split(',') ?? [];
  const transform = planTransforms(
    { transforms: names('transforms'), predicates: names('predicates') },
    settings,
    { of: 'test', providers: new Map() },
    problems,
  );
  if (problems.length > 0) return { error: problems.join(' ') };
  try {
    const { topic = 'clicks', partition, offset, timestamp, headers = [] } = record;
    const [key, value] = [read(record.key), read(record.value)];
    const made = transform!({ topic, partition, offset, timestamp, key, value, headers });
    if (made === undefined) return { dropped: true };
    return {
      topic: made.topic,
      key: written(made.key),
      value: written(made.value),
      headers: made.headers.map(([name, each]) => [name, each === null ? null : String(each)]),
    };
  } catch (error) {
    return { error: (error as Error).message };
  }
}

// vendor-transforms.test.ts covers these. The golden file has no results for them.
const WITHOUT_ORACLE = new Set(['ExtractNewDocumentState', 'TombstoneHandler', 'UnwrapFromEnvelope']);

for (const { name } of TRANSFORMS.filter((each) => !WITHOUT_ORACLE.has(each.name)))
  void test(`${name} produces the same output as Kafka's`, () => {
    const cases = LINES.filter((line): line is Case => 'settings' in line).filter(
      ({ settings }) => settings['transforms.a.type']!.split('.').at(-1)!.split('$')[0] === name,
    );
    assert.ok(cases.length > 0);
    let overflows = 0;
    for (const each of cases) {
      const ours = answerTo(each);
      const [got, wanted] = [ours, each.kafka].map((answer) =>
        answer.error === undefined ? bare(answer) : 'an error',
      );
      // Java wraps or clamps an integer that is out of range. We reject the record.
      if (
        name === 'Cast' &&
        each.kafka.error === undefined &&
        /The integer -?\d+ is outside the range/.test(ours.error ?? '')
      )
        overflows++;
      else assert.deepEqual(got, wanted, JSON.stringify({ ...each, ours }));
    }
    assert.equal(overflows, name === 'Cast' ? 12 : 0);
  });

void test('supports every config of Kafka\'s transforms, with the same default', () => {
  const all = new Map([...TRANSFORMS, ...PREDICATES].map((each) => [each.name, each.settings]));
  for (const { class: name, kafka } of LINES.filter((line): line is SettingsOfClass => 'class' in line)) {
    const settings = all.get(name.split('.').at(-1)!.split('$')[0]!);
    const ours = Object.entries(settings!).map(([setting, { default: value, optional }]) => {
      const none = optional ? 'null' : 'needed';
      const text = Array.isArray(value) ? (value as readonly string[]).join() : JSON.stringify(value);
      return [setting, text?.replaceAll('"', '') ?? none];
    });
    assert.deepEqual(Object.fromEntries(ours), kafka, name);
  }
});
