// Tier: ci, because it needs S3.
// Tests the `s3` sink against a real object store.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { connect } from '@moldau/client';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { openBucket } from '@moldau/runtime/node/buckets';
import { imitateS3, ScriptedS3, testBucket, waitUntil } from '@moldau/runtime/test-support';
import { startBroker } from '@moldau/testing';
import { startConnectors } from '../process/start-connectors.ts';
import { writeAndFlush, openSink, sinkRecord } from '../../test-support/open-sink.ts';
import { deliverAcrossRewinds, DELIVERED_ACROSS_REWINDS } from '../../test-support/rewound-log.ts';

const testStore = await testBucket('sink');
const staging = mkdtempSync(join(tmpdir(), 'moldau-s3-'));
after(async () => {
  rmSync(staging, { recursive: true, force: true });
  if (testStore.missing === false) await testStore.drop();
});

void test(
  'stores each record once across two runs, in hourly directories',
  { skip: testStore.missing },
  async () => {
    await using broker = await startBroker({
      topics: { clicks: { partitions: 1, configs: { 'retention.ms': -1 } } },
    });
    await using kafka = connect({ brokers: broker.brokers });
    const { bucket, endpoint, credentials } = testStore.options;
    const [, name, prefix] = /^s3:\/\/([^/]+)\/(.*)$/.exec(bucket)!;
    for (const group of ['one', 'other']) {
      const records = Array.from({ length: 7 }, (_, n) => ({
        value: Buffer.from(`"${group} ${n}"`),
        timestamp: Date.UTC(2026, 11, 20, 9),
      }));
      await kafka.producer().sendMany('clicks', records);
      const running = await startConnectors({
        kafka,
        connectors: {
          export: {
            'connector.class': 's3',
            topics: 'clicks',
            'group.id': group,
            's3.bucket.name': name,
            'topics.dir': prefix,
            'store.url': endpoint,
            'aws.access.key.id': credentials!.accessKeyId,
            'aws.secret.access.key': credentials!.secretAccessKey,
            'staging.dir': staging,
            'partitioner.class': 'hourly',
          },
        },
      });
      const expectedCount = group === 'one' ? 7 : 14;
      await waitUntil(() => running.status.connectors[0]!.records >= expectedCount);
      await running.close();
    }
    const store = await openBucket({
      ...testStore.options,
      clock: new NodeClock(),
      random: new NodeRandom(),
    });
    const keys = (await store.list('clicks/')).map(({ key }) => key);
    assert.deepEqual(keys, [
      'clicks/year=2026/month=12/day=20/hour=09/clicks+0+0000000000+0000000006.jsonl',
      'clicks/year=2026/month=12/day=20/hour=09/clicks+0+0000000007+0000000013.jsonl',
    ]);
    assert.match(
      Buffer.from(await store.get(keys[1]!)).toString(),
      /^\{"_value":"other 0","_key":null,"_time":"2026-12-20T09:00:00.000Z"\}\n[^]*"other 6".*\n$/,
    );
    store.close();
  },
);

void test(
  'continues in the same bucket after the log was rewound',
  { skip: testStore.missing },
  async (t) => {
    const { bucket, endpoint, credentials } = testStore.options;
    const [, name, prefix] = /^s3:\/\/([^/]+)\/(.*)$/.exec(bucket)!;
    await deliverAcrossRewinds({
      'connector.class': 's3',
      's3.bucket.name': name,
      'topics.dir': `${prefix}/rewound`,
      'store.url': endpoint,
      'aws.access.key.id': credentials!.accessKeyId,
      'aws.secret.access.key': credentials!.secretAccessKey,
      'staging.dir': staging,
    });
    const store = await openBucket({
      ...testStore.options,
      clock: new NodeClock(),
      random: new NodeRandom(),
    });
    t.after(() => store.close());
    const files = await Promise.all((await store.list('rewound/clicks/')).map(({ key }) => store.get(key)));
    const expected = DELIVERED_ACROSS_REWINDS.map(([n]) => `{"n":${n}}\n`);
    assert.equal(
      Buffer.concat(files)
        .toString()
        .replaceAll(/,"_key".*/g, '}'),
      expected.join(''),
    );
  },
);

void test(
  'stores partition values with spaces and other characters',
  { skip: testStore.missing },
  async (t) => {
    const { bucket, endpoint, credentials } = testStore.options;
    const [, name, prefix] = /^s3:\/\/([^/]+)\/(.*)$/.exec(bucket)!;
    const sink = await openSink({
      'connector.class': 'io.confluent.connect.s3.S3SinkConnector',
      's3.bucket.name': name,
      'topics.dir': `${prefix}/fields`,
      'store.url': endpoint,
      'aws.access.key.id': credentials!.accessKeyId,
      'aws.secret.access.key': credentials!.secretAccessKey,
      'staging.dir': staging,
      'partitioner.class': 'io.confluent.connect.storage.partitioner.FieldPartitioner',
      'partition.field.name': 'city',
    });
    const cities = ['../x', 'New York', 'a&b (<c>)!+~', '서울', 'x'.repeat(300)];
    const records = cities.map((city, offset) => sinkRecord(offset, null, { city }));
    const rejected = await writeAndFlush(
      await sink.openPartition({ topic: 'clicks', partition: 0 }, t.signal),
      records,
    );
    await sink.close?.();
    assert.match(rejected.join('\n'), /^4: .*longer than 255 bytes\.$/);
    const store = await openBucket({
      ...testStore.options,
      clock: new NodeClock(),
      random: new NodeRandom(),
    });
    t.after(() => store.close());
    const keys = (await store.list('fields/clicks/')).map(({ key }) => key);
    assert.deepEqual(
      keys,
      ['..%2Fx', ...cities.slice(1, 4)].map(
        (city, n) => `fields/clicks/city=${city}/clicks+0+000000000${n}.json`,
      ),
    );
    await store.remove(keys);
    assert.deepEqual(await store.list('fields/clicks/'), []);
  },
);

for (const behavior of ['ignores', 'rejects'])
  void test(
    `does not start if the store ${behavior} If-None-Match`,
    { skip: testStore.missing },
    async (t) => {
      const { bucket, endpoint, credentials } = testStore.options;
      const [, name, prefix] = /^s3:\/\/([^/]+)\/(.*)$/.exec(bucket)!;
      const proxy = createServer((incoming, response) => {
        const { method, headers, url } = incoming;
        const isConditional = headers['if-none-match'] !== undefined;
        if (isConditional && behavior === 'rejects') {
          incoming.resume();
          return void response.writeHead(501).end('<Error><Code>NotImplemented</Code></Error>');
        }
        const forwarded = request(`${endpoint}${url}`, { method, headers }, (upstream) => {
          const isHidden = isConditional && upstream.statusCode === 412;
          upstream.pipe(response.writeHead(isHidden ? 200 : upstream.statusCode!, upstream.headers));
        });
        return void incoming.pipe(forwarded);
      });
      await once(proxy.listen(0, '127.0.0.1'), 'listening');
      t.after(() => proxy.close().closeAllConnections());
      const sink = await openSink({
        'connector.class': 's3',
        's3.bucket.name': name,
        'topics.dir': prefix,
        'store.url': `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
        'aws.access.key.id': credentials!.accessKeyId,
        'aws.secret.access.key': credentials!.secretAccessKey,
      });
      await assert.rejects(sink.openPartition({ topic: 'clicks', partition: 0 }, t.signal), {
        name: 'AccessError',
        message: /is not safe to use.*If-None-Match/,
      });
    },
  );

void test(
  'a dry run checks the credentials, and does not create the bucket',
  { skip: testStore.missing },
  async () => {
    const { endpoint, credentials } = testStore.options;
    const name = `dry-run-${process.pid}`;
    const dryRun = (secret: string) =>
      openSink(
        {
          'connector.class': 's3',
          's3.bucket.name': name,
          'store.url': endpoint,
          'aws.access.key.id': credentials!.accessKeyId,
          'aws.secret.access.key': secret,
        },
        { topics: [], records: [], reject: () => {} },
      );
    await assert.rejects(dryRun('wrong'), /aws.secret.access.key/);
    await (await dryRun(credentials!.secretAccessKey)).close?.();
    await assert.rejects(
      openBucket({
        ...testStore.options,
        clock: new NodeClock(),
        random: new NodeRandom(),
        bucket: `s3://${name}`,
        mustExist: true,
      }),
      /no such bucket/,
    );
  },
);

void test('requests the server-side encryption that its configs name', async (t) => {
  const server = await ScriptedS3.start();
  t.after(() => server.stop());
  server.respond = imitateS3({ requiresEncryption: true });
  const config = {
    'connector.class': 's3',
    's3.bucket.name': 'bucket',
    'store.url': server.endpoint,
    'aws.access.key.id': 'id',
    'aws.secret.access.key': 'secret',
    'staging.dir': staging,
  };
  const plain = await openSink(config);
  await assert.rejects(
    plain.openPartition({ topic: 'clicks', partition: 0 }, t.signal),
    /set "s3.ssea.name"/,
  );
  await plain.close?.();
  const sink = await openSink({ ...config, 's3.ssea.name': 'aws:kms', 's3.sse.kms.key.id': 'alias/export' });
  await sink.close?.();
  const { headers } = server.requests.findLast(({ method }) => method === 'PUT')!;
  assert.equal(headers['x-amz-server-side-encryption-aws-kms-key-id'], 'alias/export');
});
