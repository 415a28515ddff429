// Compares the responses of Moldau and Apache Kafka to the requests of steps.ts, field by field. Kafka's
// responses are live or recorded.
//
// Invariants:
// - Moldau gets the requests once. Only Kafka, whose responses can depend on the machine's speed, repeats.
// - A recorded response is one that Kafka has given in two runs.
import { isDeepStrictEqual } from 'node:util';
import { print } from '../../harness/suite.ts';
import { type Difference, differingFields, type Fields } from './compare.ts';
import { INTENDED, type IntendedDifference } from './intended-differences.ts';
import { formatFields, parseFields } from './recorded-responses.ts';
import { Recording } from './recording.ts';
import { sendToKafka, sendToMoldau } from './send-steps.ts';
import type { Comparison, Resources } from './servers.ts';
import { newRunState } from './step.ts';
import { STEPS } from './steps.ts';
import { relativeTimes } from './steps/requests.ts';

const MAX_KAFKA_RUNS = 4;

const RECORDING = new Recording({
  file: new URL('kafka-responses.txt', import.meta.url),
  peer: 'Apache Kafka',
  pin: [new URL('../interop/java/tools.ts', import.meta.url), /KAFKA_VERSION = '(.+?)'/],
  command: 'npm run suite -- oracle --record',
});

export async function compareRequests(resources: Resources): ReturnType<Comparison> {
  const ours = await sendToMoldau();
  const first = await sendToKafka(resources);
  let result = compareResponses(first, ours);
  if (result.violations.length > 0) {
    for (const violation of result.violations) print(`asking Kafka again: ${violation}`);
    result = compareResponses(await confirmResponses(resources, first), ours);
  }
  for (const { step, path } of result.unused) print(`no longer differs: ${step} ${path}`);
  const summary = `${STEPS.length} requests, ${INTENDED.length - result.unused.length} intended differences`;
  return { summary, violations: result.violations };
}

export async function recordResponses(resources: Resources): Promise<void> {
  const responses = await confirmResponses(resources, await sendToKafka(resources));
  RECORDING.write(describeSteps().map((input, index) => [input, formatFields(responses[index]!)]));
}

/** Returns Kafka's recorded response to each step. */
export function readRecordedResponses(): Fields[] {
  return describeSteps().map((input) => parseFields(RECORDING.answer(input)));
}

/** Returns the differences that are not intended, and the intended ones that have not occurred. */
export function compareResponses(
  theirs: readonly Fields[],
  ours: readonly Fields[],
): { violations: string[]; unused: IntendedDifference[] } {
  const violations: string[] = [];
  const unused = new Set(INTENDED);
  for (const [index, { name, api }] of STEPS.entries())
    for (const difference of differingFields(theirs[index]!, ours[index]!)) {
      const { where, kafka, moldau } = difference;
      const intended = INTENDED.find(({ step, path }) => name.startsWith(step) && covers(path, difference));
      if (intended === undefined)
        violations.push(`${name} (${api}): ${where}: Kafka ${kafka}, Moldau ${moldau}`);
      else unused.delete(intended);
    }
  return { violations, unused: [...unused] };
}

/** Repeats the steps on new servers, until Kafka has given the same response to each step twice. */
async function confirmResponses(resources: Resources, first: readonly Fields[]): Promise<Fields[]> {
  const runs = [first];
  for (;;) {
    runs.push(await sendToKafka(resources));
    const confirmed = STEPS.map((_, index) =>
      runs
        .map((run) => run[index]!)
        .find((response, at, all) => all.slice(at + 1).some((other) => isDeepStrictEqual(response, other))),
    );
    if (confirmed.every((response) => response !== undefined)) return confirmed;
    for (const [index, { name }] of STEPS.entries()) {
      if (confirmed[index] !== undefined) continue;
      const changes = differingFields(first[index]!, runs.at(-1)![index]!);
      for (const { where, kafka, moldau } of changes) print(`varies: ${name}: ${where}: ${kafka}, ${moldau}`);
    }
    if (runs.length === MAX_KAFKA_RUNS)
      throw new Error(
        "Kafka's response varies in every run. Omit the fields above with the step's `compared`.",
      );
  }
}

/**
 * Returns a unique text for each step, which changes with its request. It omits the content of record
 * batches, which depends on the time of the run.
 */
function describeSteps(): string[] {
  const counts = new Map<string, number>();
  return STEPS.map(({ name, api, version = 'latest', fields }) => {
    const request = JSON.stringify(
      fields(newRunState()),
      function (this: Record<string, unknown>, key, value) {
        if (this[key] instanceof Uint8Array)
          return key === 'records' ? 'batches' : Buffer.from(this[key]).toString('hex');
        return typeof value === 'bigint' ? String(value) : value;
      },
    );
    const text = `${name} (${api} ${version}) ${relativeTimes(request)}`;
    counts.set(text, (counts.get(text) ?? 0) + 1);
    return `${text} ${counts.get(text)}`;
  });
}

/** Returns whether the path of an intended difference matches this field. */
function covers(path: string, { path: field, where }: Difference): boolean {
  if (path.startsWith('.')) return field.endsWith(path);
  // Configs are identified by the key in brackets.
  const isConfig = where.includes(`[${path}]`) || where.replaceAll('].', '.').endsWith(`[${path}`);
  return field.startsWith(path) || isConfig;
}
