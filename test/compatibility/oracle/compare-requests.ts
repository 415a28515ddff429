// Sends the requests of steps.ts to Apache Kafka and to Moldau, and compares the responses field by field.
import { setTimeout as sleep } from 'node:timers/promises';
import type { StructValue } from '@moldau/protocol/test-support';
import { DEFAULT_TIMEOUT_MS, pollUntil } from '../../harness/wait.ts';
import { print } from '../../harness/suite.ts';
import { NamedConnections } from './named-connections.ts';
import { requestByName } from './request-by-name.ts';
import { differences, type Difference } from './compare.ts';
import { INTENDED, type IntendedDifference } from './intended-differences.ts';
import { newRunState, type RunState, type Step } from './step.ts';
import { STEPS } from './steps.ts';
import {
  type Attempt,
  type Comparison,
  startKafkaServer,
  startMoldauServer,
  waitUntilIdle,
} from './servers.ts';

const run = String(Date.now() % 10_000_000);

export async function compareRequests(attempt: Attempt): ReturnType<Comparison> {
  const kafka = attempt.cleanup.use(new Server(await startKafkaServer(attempt)));
  const moldau = attempt.cleanup.use(new Server(await startMoldauServer(attempt)));
  await Promise.all([kafka.warmUp(), moldau.warmUp()]);
  const used = new Set<IntendedDifference>();
  const found: { name: string; detail: string }[] = [];
  for (const step of STEPS) {
    const [theirs, ours] = await Promise.all([kafka.send(step), moldau.send(step)]);
    if (step.waitMs) await sleep(step.waitMs).then(waitUntilIdle);
    const compared = step.compared ?? ((response: StructValue): unknown => response);
    for (const difference of differences(compared(theirs), compared(ours))) {
      const intended = INTENDED.find(
        ({ step: name, path }) => step.name.startsWith(name) && covers(path, difference),
      );
      const detail = `${difference.where}: Kafka ${difference.kafka}, Moldau ${difference.moldau}`;
      if (intended === undefined) found.push({ name: `${step.name} (${step.api})`, detail });
      else used.add(intended);
    }
  }
  for (const intended of INTENDED)
    if (!used.has(intended)) print(`no longer differs: ${intended.step} ${intended.path}`);
  return { summary: `${STEPS.length} requests, ${used.size} intended differences`, differences: found };
}

/** A server, with the state saved from its earlier responses. */
class Server {
  readonly state: RunState = newRunState(run);
  /** Keyed by the step's `client`. */
  readonly #connections: NamedConnections;

  constructor(address: string) {
    this.#connections = new NamedConnections(address, DEFAULT_TIMEOUT_MS);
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

  [Symbol.dispose](): void {
    this.#connections[Symbol.dispose]();
  }
}

/** Returns whether the path of an intended difference matches this field. */
function covers(path: string, { path: field, where }: Difference): boolean {
  if (path.startsWith('.')) return field.endsWith(path);
  // Configs are identified by the key in brackets.
  const isConfig = where.includes(`[${path}]`) || where.replaceAll('].', '.').endsWith(`[${path}`);
  return field.startsWith(path) || isConfig;
}
