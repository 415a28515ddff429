// The Java 1 KB workload over TLS with SCRAM, and the rate of new authenticated connections.
import { join } from 'node:path';
import { run } from '../child.ts';
import type { Measurement } from '../measurement.ts';
import { createScramUser, createSecuredListener, type SecuredListener } from '../systems/secured-listener.ts';
import { LOAD_CORE, type Server } from '../systems/system.ts';
import {
  type Bench,
  produceAmount,
  type RecordSize,
  type Scenario,
  SIZES,
  throughput,
  withCpu,
  withDataDir,
  withServer,
} from './scenario.ts';

const KILOBYTE = SIZES.find(({ title }) => title === '1 KB') as RecordSize;
const PARTITIONS = 12;
const WARMUP_RECORDS = 400_000;
const AUTHENTICATION_SECONDS = 10;
const AUTHENTICATION_PROGRAM = join(import.meta.dirname, 'authentication-rate.ts');

async function records(
  server: Server,
  { java, scale }: Bench,
  { configFile }: SecuredListener,
): Promise<Measurement[]> {
  const securedAddress = await createScramUser(server.address);
  const warmup = { recordSize: KILOBYTE.bytes, records: Math.ceil(WARMUP_RECORDS * scale), warmupRecords: 0 };
  const amount = produceAmount(KILOBYTE, scale);
  const row = `Java, ${KILOBYTE.title}, ${PARTITIONS} partitions, TLS`;
  for (const topic of ['warmup', 'tls']) await java.createTopic(server.address, topic, PARTITIONS);
  await java.produce(securedAddress, { topic: 'warmup', ...warmup, configFile });
  await java.consume(securedAddress, 'warmup', warmup.records, configFile);
  const produced = await withCpu(server, () =>
    java.produce(securedAddress, { topic: 'tls', ...amount, configFile }),
  );
  const consumed = await withCpu(server, () =>
    java.consume(securedAddress, 'tls', amount.records, configFile),
  );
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

async function measureAuthentication(server: Server, { scale }: Bench, ca: string): Promise<Measurement[]> {
  const securedAddress = await createScramUser(server.address);
  const attempt = (seconds: number): Promise<string> =>
    run(
      [
        'taskset',
        '-c',
        LOAD_CORE,
        process.execPath,
        AUTHENTICATION_PROGRAM,
        securedAddress,
        ca,
        String(seconds),
      ],
      {
        timeoutMs: 60_000,
      },
    );
  const seconds = Math.ceil(AUTHENTICATION_SECONDS * scale);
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
      const listener = createSecuredListener(join(bench.dataDir, 'listener'));
      return withServer(
        system,
        join(bench.dataDir, 'data'),
        async (server) => [
          ...(await records(server, bench, listener)),
          ...(await measureAuthentication(server, bench, join(bench.dataDir, 'listener', 'ca.pem'))),
        ],
        (port) => listener.configs(port),
      );
    }),
};
