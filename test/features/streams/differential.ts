// Runs generated cases through Kafka Streams' TopologyTestDriver (Oracle.java) and through our test driver.
import { writeFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import {
  compareWithKafka,
  generateCase,
  ORDERINGS,
  type Outputs,
  RECORDED_CASES,
  runCase,
} from '@moldau/streams/test-support';
import { JavaPrograms } from '../../robustness/crash/java-programs.ts';

const CASES_PER_JVM = 4000;
const RECORDED_COUNT = 150;
const JVM_DEADLINE_MS = 1_200_000;

/** Compares the cases of the seeds from `firstSeed` on. */
export async function compareCases(firstSeed: number, count: number, directory: string) {
  const violations: string[] = [];
  const differences = new Map<string, number>();
  const identical = { arrival: 0, time: 0 };
  const equalRecords = { arrival: 0, time: 0 };
  for (let done = 0; done < count; done += CASES_PER_JVM) {
    const expected = await runOracle(firstSeed + done, Math.min(CASES_PER_JVM, count - done), directory);
    for (const [index, theirs] of expected.entries()) {
      const seed = firstSeed + done + index;
      const generated = generateCase(seed);
      for (const ordering of ORDERINGS) {
        // With a cache of one byte, every read goes to SQLite.
        const ours = await runCase(generated, ordering, seed % 3 === 0 ? 1 : undefined);
        const result = compareWithKafka(generated, ordering, ours, theirs);
        if (result.violation !== undefined)
          violations.push(`seed ${seed}, by ${ordering}: ${result.violation}`);
        else if (result.differences.size === 0) identical[ordering]++;
        for (const name of result.differences) differences.set(name, (differences.get(name) ?? 0) + 1);
        equalRecords[ordering] += result.equalRecords;
      }
    }
  }
  const listed = [...differences].map(([name, cases]) => `\n${cases} runs in which ${name}`).join('');
  const totals = ORDERINGS.map(
    (each) => `by ${each}: ${identical[each]} identical, ${equalRecords[each]} equal records`,
  );
  return {
    summary: `${count} cases; ${totals.join('; ')}${listed}`,
    violations,
  };
}

/** Stores the outputs of Kafka Streams for the first seeds. */
export async function recordCases(directory: string): Promise<void> {
  writeFileSync(RECORDED_CASES, gzipSync(JSON.stringify(await runOracle(0, RECORDED_COUNT, directory))));
}

async function runOracle(firstSeed: number, length: number, directory: string): Promise<Outputs[]> {
  const programs = await JavaPrograms.install('java-stream-processing', import.meta.dirname);
  const input = Array.from({ length }, (_, index) => `${JSON.stringify(generateCase(firstSeed + index))}\n`);
  const lines = (await programs.run('Oracle', [directory], input.join(''), JVM_DEADLINE_MS))
    .trim()
    .split('\n');
  if (lines.length !== length) throw new Error(`the oracle has run ${lines.length} of ${length} cases`);
  return lines.map((line) => JSON.parse(line) as Outputs);
}
