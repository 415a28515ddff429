// Records Kafka's results for cases.ts in kafka-results.txt. With --random N it instead compares N generated
// JAAS configs and N generated mapping rules.
//
//   node tools/run.mjs test/compatibility/oracle/security-configs/record.ts --classpath 'KAFKA/libs/*'
//   [--random 20000]
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import fc from 'fast-check';
import { flag, parseFlags } from '../../../harness/flags.ts';
import { CASES, evaluate, type Case, type Result } from './cases.ts';

const FLAGS = { classpath: flag.text("Kafka's jars"), random: flag.integer('random cases', undefined) };
const options = parseFlags(FLAGS, process.argv.slice(2));
if (options.classpath === undefined) throw new Error('--classpath must name the jars of Apache Kafka.');
const command = ['-cp', options.classpath, join(import.meta.dirname, 'Oracle.java')];

function evaluateInJava(cases: readonly Case[]): Result[] {
  const encode = (text: string): string => Buffer.from(text).toString('base64');
  const input = cases.map(([kind, ...args]) => [kind, ...args.map(encode)].join(' ')).join('\n');
  const output = execFileSync('java', command, { input, encoding: 'utf8', maxBuffer: 1 << 28 });
  const lines = output.split('\n').filter((line) => /^(?:ok|error)\b/.test(line));
  return lines.map((line) =>
    line === 'error'
      ? null
      : line
          .split(' ')
          .slice(1)
          .map((field) => Buffer.from(field, 'base64').toString()),
  );
}

function randomCases(count: number): Case[] {
  const joined = (tokens: string, maxLength: number) =>
    fc
      .array(fc.constantFrom(...tokens.split('~')), { maxLength, size: 'max' })
      .map((parts) => parts.join(''));
  const value = joined(String.raw`a~1~ ~\~\1~\n~"~'~;~/~*~-~.~ü~=` + '~\n', 5);
  const quote = fc.constantFrom('', '"', "'");
  const jaas = fc.tuple(quote, value).map(([q, v]): Case => ['jaas', `M required k=${q}${v}${q} l=m;`]);
  const pattern = joined(
    String.raw`a~B~.~.*~.*?~.+~*~?~+~{2}~(a|b)~(.*)~(?i)~(?:a*)~[ab]~[^a]~[a-c&&[^b]]~\w~\W~\b~\1~^~$~|~(?=a)~(?>a*)~\,`,
    5,
  );
  const mapping = fc
    .tuple(pattern, joined(String.raw`x~$0~$1~$2~\$~1`, 2), joined('a~b~A~B~,', 3))
    .map(([regex, replacement, subject]): Case => [
      'mapping',
      `RULE:${regex}/${replacement}/,DEFAULT`,
      subject,
    ]);
  return [...fc.sample(jaas, count), ...fc.sample(mapping, count)];
}

const cases = options.random === undefined ? CASES : randomCases(options.random);
const results = evaluateInJava(cases);
if (options.random === undefined) {
  const lines = cases.map((each, i) => `${JSON.stringify([each, results[i]])}\n`);
  writeFileSync(join(import.meta.dirname, 'kafka-results.txt'), lines.join(''));
} else {
  const differences = cases
    .map((input, i) => ({ input, kafka: results[i], moldau: evaluate(input) }))
    .filter(({ kafka, moldau }) => !isDeepStrictEqual(kafka, moldau));
  // Rejecting a config at startup is safe. Accepting it with another meaning is not.
  const wrong = differences.filter(({ moldau }) => moldau !== null);
  for (const difference of wrong.slice(0, 20)) process.stdout.write(`${JSON.stringify(difference)}\n`);
  const rejected = differences.length - wrong.length;
  process.stdout.write(`${cases.length} cases: ${wrong.length} wrong, ${rejected} rejected only by Moldau\n`);
  process.exitCode = wrong.length === 0 ? 0 : 1;
}
