// Runs a real Kafka with a plaintext listener and a SASL listener for the duration of a callback.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { WireClient } from '../crash/wire-client.ts';
import { KafkaProcess } from '../interop/adopt/kafka-process.ts';
import { installKafka } from '../interop/java/tools.ts';
import { freePort } from '../interop/moldau-process.ts';
import { lockedSettings, type Doors } from './doors.ts';

/** Time for a metadata change to reach Kafka's broker. */
const SETTLE_MS = 1000;

/** @param extraConfigs configs that override those of `securedConfigs` */
export async function askLockedKafka<T>(
  ask: (doors: Doors) => Promise<T>,
  further: readonly string[] = [],
): Promise<T> {
  const ports = [await freePort(), await freePort(), await freePort()] as const;
  const [open, locked, controller] = ports.map((port) => `127.0.0.1:${port}`) as [string, string, string];
  const folder = await mkdtemp(join(tmpdir(), 'moldau-locked-kafka-'));
  const kafka = await KafkaProcess.start(await installKafka(), folder, [
    ...lockedSettings(open, locked),
    `listeners=IN://${locked},PLAINTEXT://${open},CONTROLLER://${controller}`,
    `advertised.listeners=IN://${locked},PLAINTEXT://${open}`,
    `controller.quorum.voters=0@${controller}`,
    ...further,
  ]);
  const clients: WireClient[] = [];
  try {
    return await ask({
      async open(isLocked) {
        const client = await WireClient.open(ports[isLocked ? 1 : 0]);
        clients.push(client);
        return client;
      },
      now: Date.now,
      settle: () => delay(SETTLE_MS),
    });
  } finally {
    for (const client of clients) client.close();
    await kafka.end('SIGKILL');
    await rm(folder, { recursive: true, force: true });
  }
}
