// Repeatedly kills a real broker process under load at random times. Every acknowledged record must be stored
// once and in order, and committed offsets must never decrease.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { ErrorCode, errorName } from '@moldau/protocol/generated/errors.ts';
import {
  createTopicsRequest,
  createTopicsResponse,
  newCreatableTopic,
  newCreateTopicsRequest,
} from '@moldau/protocol/generated/create-topics.ts';
import { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import { BrokerProcess } from './broker-process.ts';
import { newCrashRun, type CrashRun } from './crash-run.ts';
import { IdempotentWriter } from './idempotent-writer.ts';
import { checkCommitted, commitOnce } from './offset-committer.ts';
import { readBack } from './read-back.ts';
import { WireClient } from './wire-client.ts';

const PARTITIONS = 4;
const MIN_UPTIME_MS = 150;
const MAX_UPTIME_MS = 1200;
const COMMIT_INTERVAL_MS = 5;

export interface KillResult {
  readonly kills: number;
  readonly acknowledged: number;
  readonly read: number;
  readonly restartMs: readonly number[];
  readonly violations: readonly string[];
}

/**
 * Kills the broker `kills` times. `seed` determines batch sizes and kill times, but the run is not fully
 * deterministic.
 */
export async function runKillRounds(
  kills: number,
  seed: number,
  print: (line: string) => void,
): Promise<KillResult> {
  const data = await mkdtemp(join(tmpdir(), 'moldau-crash-'));
  const broker = new BrokerProcess(data);
  const random = new SeededRandom(seed);
  const run = newCrashRun('crash', PARTITIONS);
  const writers = run.acknowledged.map(
    (_, partition) => new IdempotentWriter(run, partition, () => 1 + random.integer(40)),
  );
  const restartMs: number[] = [];
  try {
    for (let round = 0; round <= kills; round++) {
      const startedAt = performance.now();
      await broker.start();
      restartMs.push(performance.now() - startedAt);
      if (round === 0) await createTopic(broker.port, run);
      const last = round === kills;
      await runUntilKilled(
        broker,
        run,
        writers,
        last ? MAX_UPTIME_MS : MIN_UPTIME_MS + random.integer(MAX_UPTIME_MS - MIN_UPTIME_MS),
        last,
      );
      print(`round ${round}: ${countAcknowledged(run)} acknowledged${last ? '' : ', killed'}`);
    }
    const client = await WireClient.open(broker.port);
    await checkCommitted(client, run);
    const read = await readBack(client, run);
    client.close();
    return { kills, acknowledged: countAcknowledged(run), read, restartMs, violations: run.violations };
  } finally {
    await broker.kill();
    await rm(data, { recursive: true, force: true });
  }
}

function countAcknowledged(run: CrashRun): number {
  return run.acknowledged.reduce((sum, offsets) => sum + offsets.length, 0);
}

async function createTopic(port: number, run: CrashRun): Promise<void> {
  const client = await WireClient.open(port);
  const topics = [
    newCreatableTopic({ name: run.topic, numPartitions: run.partitions, replicationFactor: 1 }),
  ];
  const response = await client.request(
    createTopicsRequest,
    createTopicsResponse,
    newCreateTopicsRequest({ topics }),
  );
  client.close();
  const error = response.topics[0]?.errorCode;
  if (error !== ErrorCode.NONE) throw new Error(`failed to create the topic: ${errorName(error ?? -1)}`);
}

/**
 * Runs the load for `uptimeMs` and then kills the broker. The last round stops the load gracefully instead.
 */
async function runUntilKilled(
  broker: BrokerProcess,
  run: CrashRun,
  writers: readonly IdempotentWriter[],
  uptimeMs: number,
  last: boolean,
): Promise<void> {
  let more = true;
  const shouldContinue = (): boolean => more;
  const load = [
    ...writers.map((writer) => withConnection(broker.port, (client) => writer.write(client, shouldContinue), last)),
    withConnection(
      broker.port,
      async (client) => {
        await checkCommitted(client, run);
        for (; shouldContinue(); await delay(COMMIT_INTERVAL_MS)) await commitOnce(client, run);
      },
      last,
    ),
  ];
  await delay(uptimeMs);
  more = !last;
  if (!last) await broker.kill();
  more = false;
  await Promise.all(load);
}

/** Runs `work` on a new connection. Errors are expected and ignored unless `mustSucceed` is set. */
async function withConnection(
  port: number,
  work: (client: WireClient) => Promise<void>,
  mustSucceed: boolean,
): Promise<void> {
  let client: WireClient | undefined;
  try {
    client = await WireClient.open(port);
    await work(client);
  } catch (error) {
    if (mustSucceed) throw error;
  } finally {
    client?.close();
  }
}
