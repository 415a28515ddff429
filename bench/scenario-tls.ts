// The Java 1 KB workload over TLS with SCRAM, and the rate of new authenticated connections.
import { join } from 'node:path';
import { produceAmount, SIZES, type RecordSize } from './amounts.ts';
import { run } from './child.ts';
import { lockedListener, unlock, type LockedListener } from './locked-listener.ts';
import type { Figure } from './measurement.ts';
import { throughput, withCpu, withDataDir, withServer, type Bench, type Scenario } from './scenario.ts';
import { LOAD_CORE, type Server } from './system.ts';

const KILOBYTE = SIZES.find(({ title }) => title === '1 KB') as RecordSize;
const PARTITIONS = 12;
const WARMUP_RECORDS = 400_000;
const LOGIN_SECONDS = 10;
const LOGIN_PROGRAM = join(import.meta.dirname, 'login-rate.ts');

async function records(
  server: Server,
  { java, scale }: Bench,
  { configFile }: LockedListener,
): Promise<Figure[]> {
  const locked = await unlock(server.address);
  const warmup = { recordSize: KILOBYTE.bytes, records: Math.ceil(WARMUP_RECORDS * scale), warmupRecords: 0 };
  const amount = produceAmount(KILOBYTE, scale);
  const row = `Java, ${KILOBYTE.title}, ${PARTITIONS} partitions, TLS`;
  for (const topic of ['warmup', 'tls']) await java.createTopic(server.address, topic, PARTITIONS);
  await java.produce(locked, { topic: 'warmup', ...warmup, configFile });
  await java.consume(locked, 'warmup', warmup.records, configFile);
  const produced = await withCpu(server, () => java.produce(locked, { topic: 'tls', ...amount, configFile }));
  const consumed = await withCpu(server, () => java.consume(locked, 'tls', amount.records, configFile));
  return [
    ...throughput('tls', `${row}: produce`, {
      ...amount,
      recordsPerSecond: produced.result.recordsPerSecond,
      cpu: produced.cpu,
    }),
    ...throughput('tls', `${row}: consume`, {
      ...amount,
      recordsPerSecond: consumed.result,
      cpu: consumed.cpu,
    }),
  ];
}

async function logins(server: Server, { scale }: Bench, ca: string): Promise<Figure[]> {
  const locked = await unlock(server.address);
  const attempt = (seconds: number): Promise<string> =>
    run(['taskset', '-c', LOAD_CORE, process.execPath, LOGIN_PROGRAM, locked, ca, String(seconds)], {
      timeoutMs: 60_000,
    });
  const seconds = Math.ceil(LOGIN_SECONDS * scale);
  await attempt(seconds);
  const { result, cpu } = await withCpu(server, () => attempt(seconds));
  const count = Number(result);
  const at = { group: 'tls', row: 'new connections, TLS and SCRAM-SHA-512' } as const;
  return [
    { ...at, metric: 'connectionsPerSecond', value: count / seconds },
    { ...at, metric: 'cpuMsPerConnection', value: (cpu * 1000) / count },
  ];
}

export const tlsScenario: Scenario = {
  name: 'TLS',
  groups: ['tls'],
  run: (system, bench) =>
    withDataDir(bench.dataDir, () => {
      const listener = lockedListener(join(bench.dataDir, 'listener'));
      return withServer(
        system,
        join(bench.dataDir, 'data'),
        async (server) => [
          ...(await records(server, bench, listener)),
          ...(await logins(server, bench, join(bench.dataDir, 'listener', 'ca.pem'))),
        ],
        (port) => listener.settings(port),
      );
    }),
};
