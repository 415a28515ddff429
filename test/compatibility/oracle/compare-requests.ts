// `npm run suite -- oracle`: sends the same requests to a new Apache Kafka and a new Moldau, and compares the
// responses field by field. Kafka's behavior is authoritative where its documentation is silent.
import type { StructValue } from '@moldau/protocol/test-support';
import { pollUntil } from '../../harness/wait.ts';
import { flag } from '../../harness/flags.ts';
import { print, Suite } from '../../harness/suite.ts';
import { NamedConnections } from './named-connections.ts';
import { requestByName } from './request-by-name.ts';
import { differences, type Difference } from './compare.ts';
import { INTENDED, type IntendedDifference } from './intended-differences.ts';
import { newRunState, type RunState, type Step } from './step.ts';
import { STEPS } from './steps.ts';
import { SHORT_LOCKS, startKafkaServer, startMoldauServer } from './servers.ts';

const suite = new Suite('oracle', {
  moldau: flag.text(`uses a running Moldau, which needs ${SHORT_LOCKS}`, 'HOST:PORT'),
  kafka: flag.text('uses a running Kafka, which needs the same config', 'HOST:PORT'),
  only: flag.text('compares only the steps whose name contains this text, but sends all requests'),
});
const { only } = suite.flags;
const run = String(Date.now() % 10_000_000);
/** Timeout per step. A group's first join waits three seconds in Kafka. */
const RESPONSE_TIMEOUT_MS = 6000;

/** A server, with the state saved from its earlier responses. */
class Server {
  readonly state: RunState = newRunState(run);
  /** Keyed by the step's `client`. */
  readonly #connections: NamedConnections;

  constructor(address: string) {
    this.#connections = new NamedConnections(address, RESPONSE_TIMEOUT_MS);
  }

  /** A new Kafka returns errors until it has a block of producer IDs and has created its internal topics. */
  async warmUp(): Promise<void> {
    const requests = [
      ['InitProducerId', 5, { transactionalId: null, transactionTimeoutMs: 1000 }],
      ['FindCoordinator', 6, { keyType: 0, coordinatorKeys: ['warm-up'] }],
      ['FindCoordinator', 6, { keyType: 1, coordinatorKeys: ['warm-up'] }],
      ['FindCoordinator', 6, { keyType: 2, coordinatorKeys: ['warm-up:b2Fvb2Fvb2Fvb2Fvb2FvbQ:0'] }],
    ] as const;
    for (const [api, version, fields] of requests)
      await pollUntil(
        api,
        () => this.send({ name: 'warm-up', api, version, fields: () => fields }),
        (response) =>
          ((response['coordinators'] as StructValue[] | undefined)?.[0] ?? response)['errorCode'] === 0,
      );
  }

  /** Returns the response, or an object with the error message if there is none. */
  send(step: Step): Promise<StructValue> {
    return this.#connections.send(step.client ?? '', async (client) => {
      const response = await requestByName(client, step.api, step.fields(this.state), step.version);
      step.save?.(response, this.state);
      return response;
    });
  }
}

/** Returns whether the path of an intended difference matches this field. */
function covers(path: string, { path: field, where }: Difference): boolean {
  if (path.startsWith('.')) return field.endsWith(path);
  // Configs are identified by the key in brackets.
  const isConfig = where.includes(`[${path}]`) || where.replaceAll('].', '.').endsWith(`[${path}`);
  return field.startsWith(path) || isConfig;
}

await suite.run(async () => {
  const kafka = new Server(suite.flags.kafka ?? (await startKafkaServer(suite)));
  const moldau = new Server(suite.flags.moldau ?? (await startMoldauServer(suite)));
  await Promise.all([kafka.warmUp(), moldau.warmUp()]);
  const used = new Set<IntendedDifference>();
  for (const step of STEPS) {
    const startedAt = performance.now();
    const [theirs, ours] = await Promise.all([kafka.send(step), moldau.send(step)]);
    if (step.waitMs !== undefined) await new Promise((resolve) => setTimeout(resolve, step.waitMs));
    if (only !== undefined && !step.name.includes(only)) continue;
    const compared = step.compared ?? ((response: StructValue): unknown => response);
    const violations = differences(compared(theirs), compared(ours)).flatMap((difference) => {
      const intended = INTENDED.find(
        ({ step: name, path }) => step.name.startsWith(name) && covers(path, difference),
      );
      if (intended === undefined)
        return `${difference.where}: Kafka ${difference.kafka}, Moldau ${difference.moldau}`;
      used.add(intended);
      return [];
    });
    const options = { ms: performance.now() - startedAt, replay: { only: step.name }, quiet: true };
    suite.check(`${step.name} (${step.api})`, { violations }, options);
  }
  for (const intended of INTENDED)
    if (only === undefined && !used.has(intended))
      print(`no longer differs: ${intended.step} ${intended.path}`);
  print(`${STEPS.length} requests, ${used.size} intended differences`);
});
