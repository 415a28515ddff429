// Compares Moldau with Apache Avro's Java library on generated pairs of schemas: which schemas are valid,
// their canonical text, and the verdict of `SchemaCompatibility`. Java's answers are live or recorded.

import assert from 'node:assert/strict';
import { SeededRandom } from '@moldau/runtime/simulated';
import { avroLanguage } from '@moldau/schemas/avro/avro-language';
import { InvalidSchemaError } from '@moldau/schemas/language';
import { type Ask, Recording } from '../../../compatibility/oracle/recording.ts';
import { JavaPrograms } from '../../../robustness/crash/java-programs.ts';
import { generatePair } from './schema-pairs.ts';

const MAX_BATCH = 40_000;
const RECORDED_VERDICTS = 600;

const RECORDING = new Recording({
  file: new URL('java-verdicts.txt', import.meta.url),
  peer: 'Apache Avro',
  pin: [new URL('pom.xml', import.meta.url), /<artifactId>avro<\/artifactId>\s*<version>(.+?)</],
  command: 'npm run suite -- registry --only avro --record',
});

/** Each of these must be Java's result for at least 1 % of the pairs. */
const OUTCOMES = [
  'NAME_MISMATCH',
  'FIXED_SIZE_MISMATCH',
  'MISSING_ENUM_SYMBOLS',
  'READER_FIELD_MISSING_DEFAULT_VALUE',
  'TYPE_MISMATCH',
  'MISSING_UNION_BRANCH',
  'invalid',
];

export async function run({ short }: { readonly short: boolean }): Promise<void> {
  console.log(await compareVerdicts(short ? 3000 : 100_000, askJava));
}

export async function record(): Promise<void> {
  await RECORDING.record(askJava, (ask) => compareVerdicts(RECORDED_VERDICTS, ask));
}

export async function compareWithRecording(): Promise<void> {
  await compareVerdicts(RECORDED_VERDICTS, RECORDING.replay);
}

async function askJava(inputs: readonly string[]): Promise<string[]> {
  const java = await JavaPrograms.install('avro-verdicts', import.meta.dirname);
  return (await java.run('AvroVerdicts', [], `${inputs.join('\n')}\n`, 600_000)).split('\n').slice(0, -1);
}

/** Compares pairs until there are `wanted` verdicts. Returns the count of each outcome. */
async function compareVerdicts(wanted: number, ask: Ask): Promise<Record<string, number>> {
  const random = new SeededRandom(1);
  const counts = new Map<string, number>();
  const count = (outcome: string): number => counts.get(outcome) ?? 0;
  const differences: string[] = [];
  while (count('compatible') + count('incompatible') < wanted && differences.length === 0) {
    const pairs = Array.from({ length: Math.min(MAX_BATCH, wanted * 1.2) }, () => generatePair(random));
    // The new schema is the reader for even indexes, and the writer for odd ones.
    const input = pairs.map((pair, index) => (index % 2 === 0 ? pair.toReversed() : pair).join('\t'));
    const lines = await ask(input);
    for (const [index, pair] of pairs.entries()) {
      try {
        for (const outcome of check(pair, index % 2 === 0, lines[index]!))
          counts.set(outcome, count(outcome) + 1);
      } catch (error) {
        differences.push(`${(error as Error).message}\nreader and writer: ${input[index]}`);
      }
    }
  }
  const shortest = differences.toSorted((a, b) => a.length - b.length).slice(0, 8);
  assert.ok(differences.length === 0, `${differences.length} differences:\n${shortest.join('\n')}`);
  for (const outcome of OUTCOMES) assert.ok(count(outcome) >= wanted / 100, `too few pairs with ${outcome}`);
  assert.ok(Math.min(count('compatible'), count('incompatible')) >= wanted / 4, 'one verdict is too rare');
  return Object.fromEntries(counts);
}

function parse(text: string): ReturnType<typeof avroLanguage.parse> | undefined {
  try {
    return avroLanguage.parse({ text, references: [] }, { isNew: true });
  } catch (error) {
    if (error instanceof InvalidSchemaError) return undefined;
    throw error;
  }
}

/** Throws if Moldau and Java differ. Otherwise returns the outcomes to count. */
function check(pair: readonly string[], isBackward: boolean, javaLine: string): string[] {
  const [readerText, writerText, verdict = ''] = javaLine.split('\t');
  const [previous, next] = pair.map(parse);
  assert.equal(previous?.canonical() ?? 'INVALID', isBackward ? writerText : readerText);
  assert.equal(next?.canonical() ?? 'INVALID', isBackward ? readerText : writerText);
  if (previous === undefined || next === undefined) return ['invalid'];
  const results = avroLanguage.compare(previous, next, isBackward ? 'BACKWARD' : 'FORWARD', 'STRICT');
  const codes = results.map(({ code }) => code);
  assert.equal(codes.length === 0, verdict === '', `Java: [${verdict}], Moldau: [${codes.join(' ')}]`);
  if (verdict === 'AMBIGUOUS') return ['Java throws, Moldau rejects'];
  if (verdict === '') return ['compatible'];
  // Moldau reports the cause inside a union's branch. Java reports an added enum field as a type mismatch.
  const kinds = verdict.split(' ');
  for (const kind of kinds.filter((name) => name !== 'MISSING_UNION_BRANCH' && name !== 'TYPE_MISMATCH'))
    assert.ok(codes.includes(kind), `Java: [${verdict}], Moldau: [${codes.join(' ')}]`);
  return ['incompatible', ...kinds];
}
