// Sends all steps to one new server: a real Apache Kafka, or Moldau in the simulation.
//
// Some steps must reach a server before a timer expires there, such as a record lock of one second. A busy
// machine can miss that with Kafka, but never with Moldau, whose clock is simulated.
//
// Invariants: the normalized responses contain no value that identifies the server or the time of the run.
import { setTimeout as sleep } from 'node:timers/promises';
import {
  DisconnectedError,
  type RequestSender,
  simulate,
  type SimulatedClient,
} from '@moldau/broker/test-support';
import type { StructValue } from '@moldau/protocol/test-support';
import {
  SeededRandom,
  SimulatedClock,
  SimulatedNetwork,
  SimulatedScheduler,
} from '@moldau/runtime/simulated';
import { DEFAULT_TIMEOUT_MS, pollUntil } from '../../harness/wait.ts';
import { type Fields, normalizedFields } from './compare.ts';
import { NamedConnections } from './named-connections.ts';
import { requestByName } from './request-by-name.ts';
import { type Resources, SHORT_LOCKS, startKafkaServer, waitUntilIdle } from './servers.ts';
import { newRunState, type Step } from './step.ts';
import { STEPS } from './steps.ts';
import { list, NOW, relativeTimes } from './steps/requests.ts';

/** Longer than any operation takes in the simulation. */
const PROPAGATION_MS = 100;
const MAX_WARM_UP_ATTEMPTS = 1000;

type Request = (client: RequestSender) => Promise<StructValue>;

interface Server {
  /** The ID in the header of each request. */
  readonly clientId: string;
  /** Uses the step's connection. Returns `{ noResponse }` if the server does not respond. */
  readonly send: (step: Step, request: Request) => Promise<StructValue>;
  /** Waits for the work that continues after a response. */
  readonly awaitPropagation: () => Promise<void>;
  /** Lets time pass on the server's clock. */
  readonly elapse: (ms: number) => Promise<void>;
}

/** Returns Moldau's normalized response to each step. */
export async function sendToMoldau(): Promise<Fields[]> {
  const clock = new SimulatedClock({ startMs: NOW });
  const scheduler = new SimulatedScheduler({ clock, random: new SeededRandom(1) });
  const shared = { scheduler, network: new SimulatedNetwork({ scheduler }), hostPrefix: '' };
  let responses: Fields[] = [];
  await simulate({ shared, defaults: true, config: [SHORT_LOCKS] }, async (cluster) => {
    const clients = new Map<string, SimulatedClient>();
    responses = await sendSteps({
      clientId: 'simulated',
      async send({ client: name = '' }, request) {
        if (!clients.has(name)) clients.set(name, await cluster.connect());
        try {
          return await request(clients.get(name)!);
        } catch (error) {
          if (!(error instanceof DisconnectedError)) throw error;
          clients.delete(name);
          return { noResponse: 'the connection was closed' };
        }
      },
      awaitPropagation: () => cluster.sleep(PROPAGATION_MS),
      elapse: (ms) => cluster.sleep(ms),
    });
  });
  return responses;
}

/** Returns Kafka's normalized response to each step. */
export async function sendToKafka({ scratchDirectory }: Resources): Promise<Fields[]> {
  await using cleanup = new AsyncDisposableStack();
  using connections = new NamedConnections(
    await startKafkaServer({ cleanup, scratchDirectory }),
    DEFAULT_TIMEOUT_MS,
  );
  const call = (api: string, fields: Record<string, unknown>): Promise<StructValue> =>
    connections.send('propagation', (client) => requestByName(client, api, fields));
  return await sendSteps({
    clientId: 'crash-test',
    send: ({ client = '', kafkaTimeoutMs }, request) =>
      connections.send(client, request, { timeoutMs: kafkaTimeoutMs }),
    async awaitPropagation() {
      const quorum = await call('DescribeQuorum', {
        topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }],
      });
      const committed = list(list(quorum['topics'])[0]!['partitions'])[0]!['highWatermark'] as number;
      // The epoch of the features is the offset of the last metadata record that the broker has applied.
      await pollUntil(
        "the broker's metadata",
        () => call('ApiVersions', { clientSoftwareName: 'oracle', clientSoftwareVersion: '1' }),
        ({ finalizedFeaturesEpoch }) => (finalizedFeaturesEpoch as number) >= committed - 1,
      );
      await waitUntilIdle();
    },
    elapse: sleep,
  });
}

async function sendSteps(server: Server): Promise<Fields[]> {
  const state = newRunState();
  const send = (step: Step): Promise<StructValue> =>
    server.send(step, async (client) => {
      const response = await requestByName(client, step.api, step.fields(state), step.version);
      step.save?.(response, state);
      return response;
    });
  await warmUp(server, send);
  const responses: Fields[] = [];
  for (const step of STEPS) {
    const response = await send(step);
    const fields = normalizedFields(step.compared === undefined ? response : step.compared(response));
    for (const [path, value] of fields)
      fields.set(path, value === `"${server.clientId}"` ? '"the client ID"' : relativeTimes(value));
    responses.push(fields);
    if (step.elapseMs !== undefined) await server.elapse(step.elapseMs);
    if (step.propagates || step.elapseMs !== undefined) await server.awaitPropagation();
  }
  return responses;
}

/** A new Kafka returns errors until it has a block of producer IDs and has created its internal topics. */
async function warmUp(server: Server, send: (step: Step) => Promise<StructValue>): Promise<void> {
  const requests = [
    ['InitProducerId', 5, { transactionalId: null, transactionTimeoutMs: 1000 }],
    ['FindCoordinator', 6, { keyType: 0, coordinatorKeys: ['warm-up'] }],
    ['FindCoordinator', 6, { keyType: 1, coordinatorKeys: ['warm-up'] }],
    ['FindCoordinator', 6, { keyType: 2, coordinatorKeys: ['warm-up:b2Fvb2Fvb2Fvb2Fvb2FvbQ:0'] }],
  ] as const;
  for (const [api, version, fields] of requests)
    for (let attempts = 1; ; attempts++) {
      const response = await send({ name: 'warm-up', api, version, fields: () => fields });
      await server.awaitPropagation();
      if ((list(response['coordinators'] ?? [])[0] ?? response)['errorCode'] === 0) break;
      if (attempts === MAX_WARM_UP_ATTEMPTS) throw new Error(`${api} fails: ${JSON.stringify(response)}`);
    }
}
