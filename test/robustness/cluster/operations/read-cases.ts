// Tests bad responses from the object store, lost objects, and the output of the diagnostics during outages.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import type { BrokerProcess } from '../../../harness/broker-process.ts';
import { type Deployment, numberedValues, type OperationsCase, until } from './deployment.ts';

/** An HTTP proxy in front of the real object store that can change responses or reject all requests. */
class StoreProxy implements Disposable {
  /** Changes the body of each successful GET of a log object. */
  tamper: ((body: Buffer) => Buffer) | undefined;
  /** Requests with these methods fail with 503. */
  rejectedMethods: readonly string[] = [];
  readonly #server: Server;

  static async start(storePort: number): Promise<StoreProxy> {
    const proxy = new StoreProxy(storePort);
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening');
    return proxy;
  }

  private constructor(port: number) {
    this.#server = createServer((incoming, outgoing) => {
      const { url: path = '', method = '', headers } = incoming;
      if (this.rejectedMethods.includes(method)) {
        incoming.resume();
        outgoing.writeHead(503).end('<Error><Code>ServiceUnavailable</Code></Error>');
        return;
      }
      const upstream = request({ host: '127.0.0.1', port, path, method, headers }, (response) => {
        const status = response.statusCode!;
        const isLogRead = method === 'GET' && path.includes('/log/') && status < 300;
        if (!isLogRead) {
          response.pipe(outgoing.writeHead(status, response.headers));
          return;
        }
        buffer(response).then(
          (stored) => {
            const body = this.tamper?.(stored) ?? stored;
            outgoing.writeHead(status, { ...response.headers, 'content-length': body.length }).end(body);
          },
          () => outgoing.destroy(),
        );
      });
      incoming.pipe(upstream.on('error', () => outgoing.destroy()));
    });
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  [Symbol.dispose](): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}

/** Above the limit for batches that are stored in PostgreSQL, so each record gets a separate object. */
const OBJECT_BYTES = 600_000;
const NO_MERGE_BYTES = 100;

const names = (values: readonly string[]): string[] => values.map((value) => value.replace(/\.+$/, ''));

function flipOnce(proxy: StoreProxy): void {
  proxy.tamper = (body) => {
    proxy.tamper = undefined;
    body[5000]! ^= 1;
    return body;
  };
}

/** Runs `doctor` and `cluster status`, and checks that both exit non-zero with these messages. */
async function assertUnhealthy(
  deployment: Deployment,
  broker: BrokerProcess,
  expected: { readonly doctor: RegExp; readonly status: RegExp },
): Promise<void> {
  const [doctor, status] = await diagnose(deployment, broker);
  assert.match(doctor.stdout, expected.doctor);
  assert.match(status.stdout + status.stderr, expected.status);
  assert.equal(doctor.status, 1);
  assert.notEqual(status.status, 0);
}

async function assertHealthy(deployment: Deployment, broker: BrokerProcess): Promise<void> {
  // The end of an outage becomes visible at the next lease renewal.
  await until('doctor and cluster status succeed', async () =>
    (await diagnose(deployment, broker)).every(({ status }) => status === 0),
  );
}

function diagnose(deployment: Deployment, broker: BrokerProcess) {
  return Promise.all([
    deployment.cli('doctor', '-b', broker.bootstrap),
    deployment.cli('cluster', 'status', '--cluster', deployment.url),
  ]);
}

export const READ_CASES: readonly OperationsCase[] = [
  {
    name: 'cluster-bad-read',
    async run(deployment) {
      using proxy = await StoreProxy.start(deployment.shared.storePort);
      const broker = await deployment.startBroker('a', { endpoint: proxy.endpoint });
      const values = { alice: numberedValues(1, 1, OBJECT_BYTES), bobby: numberedValues(2, 1, OBJECT_BYTES) };
      for (const topic of ['small', 'alice', 'bobby']) await deployment.createTopic(broker, topic);
      for (const [topic, topicValues] of Object.entries(values))
        await deployment.produce(broker, topic, topicValues);
      // Merged into one object that is small enough for the read cache.
      const small = numberedValues(0, 20, 10_000);
      for (const half of [small.slice(0, 10), small.slice(10)])
        await deployment.produce(broker, 'small', half);
      await until('all records are in objects', async () => {
        const counts = 'select count(object_id), count(*) + (select count(*) from journal) from batches';
        return (await deployment.sql(counts)) === '3|3';
      });
      await broker.stop();
      await broker.start();

      flipOnce(proxy);
      assert.deepEqual(await deployment.consume(broker, 'small'), small);
      assert.equal(proxy.tamper, undefined);

      let alice: Buffer | undefined;
      proxy.tamper = (body) => (alice = body);
      assert.deepEqual(await deployment.consume(broker, 'alice'), values.alice);
      let swaps = 2;
      proxy.tamper = (body) => (swaps-- > 0 ? alice! : body);
      assert.deepEqual(names(await deployment.consume(broker, 'bobby')), names(values.bobby));

      // Without a snapshot, the next leader has to read the object to open the partition.
      await broker.kill();
      await deployment.sql('delete from snapshots');
      flipOnce(proxy);
      await broker.start();
      assert.equal(proxy.tamper, undefined);
      assert.doesNotMatch(await deployment.log('a'), /Cannot become leader/);
      assert.match(await deployment.log('a'), /storage.bad_read/);
    },
  },
  {
    name: 'repair-partition',
    async run(deployment) {
      const broker = await deployment.startBroker('a');
      await deployment.createTopic(broker, 't');
      await deployment.produce(broker, 't', numberedValues(0, 2, NO_MERGE_BYTES));
      await deployment.produce(broker, 't', numberedValues(2, 1, OBJECT_BYTES));
      await broker.stop();
      const referenced =
        'select object_id from batches where object_id is not null union select unnest(objects) from journal';
      const object = await deployment.sql(referenced);
      const bucket = await deployment.openBucket();
      await bucket.remove([`log/${object}`]).finally(() => bucket.close());
      // As after a crash: the partition cannot be opened without the object.
      await deployment.sql('delete from snapshots');
      await broker.start();
      const missing = new RegExp(`log/${object}`);
      await assertUnhealthy(deployment, broker, { doctor: missing, status: missing });

      const repair = (...flags: string[]) =>
        deployment.cli('cluster', 'repair', 't', '0', ...deployment.clusterFlags(), '-o', 'json', ...flags);
      const wrongBucket = await repair('--bucket', `${deployment.bucket}-other`, '--accept-data-loss');
      assert.notEqual(wrongBucket.status, 0);
      const lost = [{ firstOffset: 2, lastOffset: 2, reason: `object log/${object} is missing` }];
      for (const [flags, status] of [
        [[], 1],
        [['--accept-data-loss'], 0],
      ] as const) {
        const result = await repair(...flags);
        assert.deepEqual(JSON.parse(result.stdout), { partition: 't-0', lost, repaired: status === 0 });
        assert.equal(result.status, status);
      }
      await deployment.produce(broker, 't', numberedValues(3, 1));
      assert.deepEqual(names(await deployment.consume(broker, 't')), ['record-0', 'record-1', 'record-3']);
      await assertHealthy(deployment, broker);
    },
  },
  {
    name: 'diagnostics',
    dedicatedPostgres: true,
    async run(deployment) {
      using proxy = await StoreProxy.start(deployment.shared.storePort);
      const broker = await deployment.startBroker('a', { endpoint: proxy.endpoint });
      await deployment.createTopic(broker, 't');
      await deployment.produce(broker, 't', numberedValues(0, 3));
      await assertHealthy(deployment, broker);

      // Only writes fail, and the broker is idle.
      proxy.rejectedMethods = ['PUT'];
      await assertUnhealthy(deployment, broker, { doctor: /✗ storage.*s3:/, status: /cannot write to/ });
      proxy.rejectedMethods = [];

      await deployment.postgres.postgres('stop');
      await assertUnhealthy(deployment, broker, { doctor: /✗ storage.*postgres:/, status: /is unreachable/ });
      await deployment.postgres.postgres('start');
      await assertHealthy(deployment, broker);
      const log = await deployment.log('a');
      for (const service of ['object_store', 'postgres'])
        assert.match(log, new RegExp(`"error".*"${service}.unavailable"[^]*"info".*"${service}.available"`));

      await broker.stop();
      const stopped = await deployment.cli('cluster', 'status', '--cluster', deployment.url);
      assert.deepEqual([stopped.status, /No broker is running/.test(stopped.stdout)], [1, true]);
    },
  },
];
