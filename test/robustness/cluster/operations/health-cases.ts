// The probes and the health report during outages of PostgreSQL, object storage and the network.
import assert from 'node:assert/strict';
import { connect } from '@moldau/client';
import { freePort, TcpProxy } from '@moldau/runtime/test-support';
import { configFlags } from '../../../harness/serve-command.ts';
import { type Deployment, numberedValues, type OperationsCase, until } from './deployment.ts';

/** Starts a broker that reaches both services through proxies of its own. */
async function startProxiedBroker(deployment: Deployment, name: string, flags: readonly string[] = []) {
  const host = '127.0.0.1';
  const postgres = await TcpProxy.start({ host, port: deployment.postgres.primaryPort });
  const store = await TcpProxy.start({ host, port: deployment.shared.storePort });
  const address = `${host}:${await freePort()}`;
  const process = await deployment.startBroker(name, {
    url: deployment.databaseUrl(deployment.database, [postgres.port]),
    endpoint: `http://${host}:${store.port}`,
    // The config ends the warning that the shared PostgreSQL has no standby.
    flags: ['--http', address, ...configFlags(['moldau.cluster.replicated.storage=true']), ...flags],
  });
  const get = async (path: string): Promise<string> => (await fetch(`http://${address}${path}`)).text();
  return {
    process,
    postgres,
    store,
    probes: async (): Promise<string[]> =>
      [await get('/healthz'), await get('/readyz')].map((text) => text.trim()),
    waitForProblems: (...ids: readonly string[]): Promise<void> =>
      until(`broker ${name} reports the problems [${ids.join()}]`, async () => {
        const { problems } = JSON.parse(await get('/health')) as { problems: { id: string }[] };
        return problems.map(({ id }) => id).join() === ids.join();
      }),
    [Symbol.asyncDispose]: async (): Promise<void> =>
      void (await Promise.all([postgres.close(), store.close()])),
  };
}

export const HEALTH_CASES: readonly OperationsCase[] = [
  {
    name: 'health-during-outages',
    async run(deployment) {
      await using a = await startProxiedBroker(deployment, 'a');
      await using b = await startProxiedBroker(deployment, 'b');
      await a.waitForProblems();

      // A shared outage leaves both brokers in service.
      for (const proxy of [a.postgres, a.store, b.postgres, b.store]) proxy.block();
      for (const broker of [a, b]) {
        await broker.waitForProblems('postgres', 'object_storage', 'lease');
        assert.deepEqual(await broker.probes(), ['ok', 'ok']);
      }

      // Once the outage affects only one broker, the other one removes it from the cluster.
      for (const proxy of [a.store, b.postgres, b.store]) proxy.open();
      await until('broker a is not ready', async () => (await a.probes())[1] !== 'ok');
      assert.deepEqual(await a.probes(), ['ok', 'removed from the cluster']);

      a.postgres.open();
      for (const broker of [a, b]) await broker.waitForProblems();
      assert.deepEqual(await a.probes(), ['ok', 'ok']);
    },
  },
  {
    name: 'one-broker-without-object-storage',
    async run(deployment) {
      await using a = await startProxiedBroker(deployment, 'a');
      await deployment.createTopic(a.process, 'large');
      await using b = await startProxiedBroker(deployment, 'b');
      await using kafka = connect({ brokers: [a.process.bootstrap] });
      const brokerCount = async (): Promise<number> => (await kafka.admin.cluster.describe()).brokers.length;
      const values = numberedValues(0, 40, 500_000);

      a.store.block();
      await a.waitForProblems('object_storage');
      await until('broker a has withdrawn', async () => (await brokerCount()) === 1);
      await deployment.produce(b.process, 'large', values);

      a.store.open();
      await until('broker a has returned', async () => (await brokerCount()) === 2);
      for (const broker of [a, b]) await broker.waitForProblems();
      assert.deepEqual(await deployment.consume(a.process, 'large'), values);
    },
  },
  {
    name: 'brokers-cannot-reach-each-other',
    async run(deployment) {
      const host = '127.0.0.1';
      const listeners = async (advertisedPeerPort: (port: number) => Promise<number>) => {
        const peerPort = await freePort();
        const client = `PLAINTEXT://${host}:0`;
        return configFlags([
          `listeners=${client},PEER://${host}:${peerPort}`,
          `advertised.listeners=${client},PEER://${host}:${await advertisedPeerPort(peerPort)}`,
          'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,PEER:PLAINTEXT',
          'inter.broker.listener.name=PEER',
        ]);
      };
      let proxy: TcpProxy | undefined;
      const throughProxy = async (port: number) => (proxy = await TcpProxy.start({ host, port })).port;
      await using a = await startProxiedBroker(deployment, 'a', await listeners(async (port) => port));
      await using _b = await startProxiedBroker(deployment, 'b', await listeners(throughProxy));
      await using _proxy = { [Symbol.asyncDispose]: () => proxy!.close() };
      const diagnose = () =>
        Promise.all([
          deployment.cli('doctor', '-b', a.process.bootstrap),
          deployment.cli('cluster', 'status', '--cluster', deployment.url),
        ]);

      proxy!.block();
      for (const { status, stdout, stderr } of await diagnose()) {
        assert.match(stdout + stderr, new RegExp(`cannot reach broker 1 at ${host}:${proxy!.port}`));
        assert.equal(status, 1);
      }
      await a.waitForProblems('peers');

      proxy!.open();
      await a.waitForProblems();
      for (const { status, stdout } of await diagnose()) assert.equal(status, 0, stdout);
    },
  },
];
