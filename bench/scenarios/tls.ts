// The Java 1 KB workload over TLS with SCRAM, and the rate of new authenticated connections.
import { join } from 'node:path';
import { run } from '../child.ts';
import type { Measurement } from '../measurement.ts';
import { createScramUser, createSecuredListener, type SecuredListener } from '../systems/secured-listener.ts';
import { onLoadCore, type Server } from '../systems/system.ts';
import {
  type Bench,
  KILOBYTE,
  produceAmount,
  rowOf,
  type Scenario,
  throughput,
  warmUpLoad,
  withCpu,
  withDataDir,
  withServer,
} from './scenario.ts';

const PARTITIONS = 12;
const AUTHENTICATION_SECONDS = 10;
const AUTHENTICATION_PROGRAM = join(import.meta.dirname, 'authentication-rate.ts');

async function records(
  server: Server,
  { java, scale }: Bench,
  { configFile }: SecuredListener,
): Promise<Measurement[]> {
  const securedAddress = await createScramUser(server.address);
  const warmUp = warmUpLoad(scale);
  const amount = produceAmount(KILOBYTE, scale);
  const row = `Java, ${KILOBYTE.title}, ${PARTITIONS} partitions, TLS`;
  for (const topic of [warmUp.topic, 'tls']) await java.createTopic(server.address, topic, PARTITIONS);
  await java.produce(securedAddress, { ...warmUp, configFile });
  await java.consume(securedAddress, warmUp.topic, warmUp.records, configFile);
  const produce = () => java.produce(securedAddress, { topic: 'tls', ...amount, configFile });
  const consume = () => java.consume(securedAddress, 'tls', amount.records, configFile);
  return [
    ...rowOf('tls', `${row}: produce`, await throughput(server, amount, produce)),
    ...rowOf('tls', `${row}: consume`, await throughput(server, amount, consume)),
  ];
}

async function measureAuthentication(server: Server, { scale }: Bench, ca: string): Promise<Measurement[]> {
  const securedAddress = await createScramUser(server.address);
  const seconds = Math.ceil(AUTHENTICATION_SECONDS * scale);
  const command = [process.execPath, AUTHENTICATION_PROGRAM, securedAddress, ca, seconds];
  const attempt = (): Promise<string> => run(onLoadCore(...command), { timeoutMs: 60_000 });
  await attempt();
  const { result, cpu } = await withCpu(server, attempt);
  return rowOf('tls', 'new connections, TLS and SCRAM-SHA-512', {
    connectionsPerSecond: Number(result) / seconds,
    cpuMsPerConnection: (cpu * 1000) / Number(result),
  });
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
          ...(await measureAuthentication(server, bench, listener.caFile)),
        ],
        (port) => listener.configs(port),
      );
    }),
};
