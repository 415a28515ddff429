// `npm run suite -- oracle --moldau HOST:PORT --kafka HOST:PORT`
//
// Sends the same requests to a real Kafka and to Moldau, and compares the responses field by field. Kafka's
// behavior is authoritative where its documentation is silent.
import { parseArgs } from 'node:util';
import type { StructValue } from '@moldau/protocol/test-support';
import { WireClient } from '../harness/wire-client.ts';
import { requestByName } from './request-by-name.ts';
import { differences, type Difference } from './compare.ts';
import { INTENDED, type IntendedDifference } from './intended-differences.ts';
import { newRunState, type RunState, type Step } from './step.ts';
import { STEPS } from './steps.ts';

const { values } = parseArgs({
  options: { moldau: { type: 'string' }, kafka: { type: 'string' }, only: { type: 'string' } },
});
if (values.moldau === undefined || values.kafka === undefined) {
  process.stderr.write('usage: npm run suite -- oracle --moldau HOST:PORT --kafka HOST:PORT [--only TEXT]\n');
  process.exit(2);
}
const run = String(Date.now() % 10_000_000);

/** A server, with the state saved from its earlier responses. */
class Server {
  readonly #port: number;
  readonly state: RunState = newRunState(run);
  /** Keyed by the step's `client`. */
  readonly #clients = new Map<string, WireClient>();

  constructor(address: string) {
    this.#port = Number(address.slice(address.lastIndexOf(':') + 1));
  }

  /** Returns the response, or an object with the error message if there is none. */
  async send(step: Step): Promise<StructValue> {
    const { client: by = '' } = step;
    try {
      const client = this.#clients.get(by) ?? (await WireClient.open(this.#port));
      this.#clients.set(by, client);
      const response = await withTimeout(
        requestByName(client, step.api, step.fields(this.state), step.version),
      );
      step.save?.(response, this.state);
      return response;
    } catch (error) {
      this.#clients.get(by)?.close();
      this.#clients.delete(by);
      return { noResponse: (error as Error).message };
    }
  }

  close(): void {
    for (const client of this.#clients.values()) client.close();
  }
}

/** Timeout per step. A group's first join waits three seconds in Kafka. */
const RESPONSE_TIMEOUT_MS = 6000;

async function withTimeout<Result>(work: Promise<Result>): Promise<Result> {
  const { promise: timeout, reject } = Promise.withResolvers<never>();
  const timer = setTimeout(() => reject(new Error('timed out waiting for a response')), RESPONSE_TIMEOUT_MS);
  try {
    return await Promise.race([work, timeout]);
  } finally {
    clearTimeout(timer);
  }
}

/** Returns whether the path of an intended difference matches this field. */
function covers(path: string, { path: field, where }: Difference): boolean {
  if (path.startsWith('.')) return field.endsWith(path);
  // Configs are identified by the key in brackets.
  const isConfig = where.includes(`[${path}]`) || where.replaceAll('].', '.').endsWith(`[${path}`);
  return field.startsWith(path) || isConfig;
}

const kafka = new Server(values.kafka);
const moldau = new Server(values.moldau);
const used = new Set<IntendedDifference>();
let differing = 0;
for (const step of STEPS) {
  const [theirs, ours] = await Promise.all([kafka.send(step), moldau.send(step)]);
  if (step.waitMs !== undefined) await new Promise((resolve) => setTimeout(resolve, step.waitMs));
  if (values.only !== undefined && !step.name.includes(values.only)) continue;
  const compared = step.compared ?? ((response: StructValue): unknown => response);
  const found = differences(compared(theirs), compared(ours)).filter((difference) => {
    const intended = INTENDED.find(
      ({ step: name, path }) => step.name.startsWith(name) && covers(path, difference),
    );
    if (intended !== undefined) used.add(intended);
    return intended === undefined;
  });
  if (found.length === 0) continue;
  differing += 1;
  process.stdout.write(`DIFFERS ${step.name} (${step.api})\n`);
  for (const { where, kafka: k, moldau: m } of found.slice(0, 12))
    process.stdout.write(`    ${where}: Kafka ${k}, Moldau ${m}\n`);
}
kafka.close();
moldau.close();
for (const intended of INTENDED) {
  if (values.only === undefined && !used.has(intended))
    process.stdout.write(`no longer differs: ${intended.step} ${intended.path}\n`);
}
process.stdout.write(
  `${STEPS.length} requests compared, ${differing} with unintended differences, ${used.size} ` +
    'intended differences\n',
);
process.exitCode = differing === 0 ? 0 : 1;
