// The probes and the health report during outages of PostgreSQL and object storage.
import assert from 'node:assert/strict';
import { freePort, TcpProxy } from '@moldau/runtime/test-support';
import { type Deployment, type OperationsCase, until } from './deployment.ts';

/** Starts a broker that reaches both services through proxies of its own. */
async function startProxiedBroker(deployment: Deployment, name: string) {
  const host = '127.0.0.1';
  const postgres = await TcpProxy.start({ host, port: deployment.postgres.primaryPort });
  const store = await TcpProxy.start({ host, port: deployment.shared.storePort });
  const address = `${host}:${await freePort()}`;
  await deployment.startBroker(name, {
    url: deployment.databaseUrl(deployment.database, [postgres.port]),
    endpoint: `http://${host}:${store.port}`,
    flags: ['--http', address],
  });
  const get = async (path: string): Promise<string> => (await fetch(`http://${address}${path}`)).text();
  return {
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
    short: false,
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
];
