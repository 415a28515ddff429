// Runs a real Kafka with a plaintext listener and a SASL listener for the duration of a callback.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { freePort } from '@moldau/runtime/test-support';
import { WireClient } from '../../harness/wire-client.ts';
import { KafkaProcess } from '../../harness/kafka-process.ts';
import { installKafka } from '../interop/java/tools.ts';
import { securedConfigs, type SecuredServer } from './secured-server.ts';

/** Time for a metadata change to reach Kafka's broker. */
const PROPAGATION_MS = 1000;

/** @param extraConfigs configs that override those of `securedConfigs` */
export async function withSecuredKafka<T>(
  run: (server: SecuredServer) => Promise<T>,
  extraConfigs: readonly string[] = [],
): Promise<T> {
  const ports = [await freePort(), await freePort(), await freePort()] as const;
  const [open, sasl, controller] = ports.map((port) => `127.0.0.1:${port}`) as [string, string, string];
  const directory = await mkdtemp(join(tmpdir(), 'moldau-locked-kafka-'));
  const kafka = await KafkaProcess.start(await installKafka(), directory, [
    ...securedConfigs(open, sasl),
    `listeners=IN://${sasl},PLAINTEXT://${open},CONTROLLER://${controller}`,
    `advertised.listeners=IN://${sasl},PLAINTEXT://${open}`,
    `controller.quorum.voters=0@${controller}`,
    ...extraConfigs,
  ]);
  const clients: WireClient[] = [];
  try {
    return await run({
      async open(useSasl) {
        const client = await WireClient.open(ports[useSasl ? 1 : 0]);
        clients.push(client);
        return client;
      },
      now: Date.now,
      awaitPropagation: () => delay(PROPAGATION_MS),
    });
  } finally {
    for (const client of clients) client.close();
    await kafka.stop('SIGKILL');
    await rm(directory, { recursive: true, force: true });
  }
}
