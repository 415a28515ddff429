// test/features/connect/hadoop.isolated.test.ts runs the same contract against HDFS.
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import { createLogger } from '@moldau/client/logger';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { imitateS3, ScriptedS3, POSIX_ONLY } from '@moldau/runtime/test-support';
import { storeContract } from '../../test-support/store-contract.ts';
import { RetriableError } from '../api/connector.ts';
import { checkStoreConfig, openStore } from './open-store.ts';

type Config = Parameters<typeof checkStoreConfig>[0];

const DEPS = { clock: new NodeClock(), random: new NodeRandom(), logger: createLogger(() => {}) };
const KEYS = { 'aws.access.key.id': 'a', 'aws.secret.access.key': 'b' };
const BYTE = Buffer.of(1);

const open = (config: Partial<Config>, allowedPaths?: readonly string[]) =>
  openStore({ ...DEPS, config: config as Config, allowedPaths });

async function openBucketStore(t: TestContext, respond: ScriptedS3['respond']) {
  const server = await ScriptedS3.start();
  server.respond = respond;
  const opened = open({ url: 's3://bucket/shop/', 'store.url': server.endpoint, ...KEYS });
  t.after(() => opened.close().then(() => server.stop()));
  return { opened, requests: server.requests };
}

void test('a directory keeps the contract, and only a write creates it', async () => {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'moldau store '));
  const opened = open({ url: join(scratch.path, 'archive/') });
  await opened.checkWritable();
  await opened.store.list('data');
  await opened.store.read('data/a');
  assert.deepEqual(readdirSync(scratch.path), []);
  assert.equal(await opened.location(), `${decodeURI(pathToFileURL(scratch.path).href)}/archive`);
  await storeContract(opened);
});

void test(
  'a directory follows no link out of the allowed paths, and its errors name the config',
  POSIX_ONLY,
  async () => {
    using scratch = mkdtempDisposableSync(join(tmpdir(), 'moldau store '));
    const [allowed, outside] = [join(scratch.path, 'in'), join(scratch.path, 'out')];
    for (const directory of [allowed, outside]) mkdirSync(directory);
    symlinkSync(outside, join(allowed, 'link'));
    writeFileSync(join(allowed, 'file'), '');
    const failure = /^ConnectorFailure: .*"url"/;
    await assert.rejects(open({ url: allowed }, [allowed]).store.write('link/a', BYTE), failure);
    for (const name of ['link', 'file'])
      await assert.rejects(open({ url: join(allowed, name) }, [allowed]).checkWritable(), failure);
    assert.deepEqual(readdirSync(outside), []);
  },
);

void test('a bucket keeps the contract, and checking it leaves nothing behind', async (t) => {
  const objects = new Map<string, Buffer>();
  const { opened } = await openBucketStore(t, imitateS3({}, objects));
  await opened.checkWritable();
  assert.equal(objects.size, 0);
  assert.equal(await opened.location(), 's3://bucket/shop');
  await storeContract(opened);
});

void test('a bucket without conditional writes can be read, but not written', async (t) => {
  const { opened } = await openBucketStore(t, imitateS3({ ignoresIfNoneMatch: true }));
  assert.deepEqual(await opened.store.list('data'), []);
  const failure = /^AccessError: .*If-None-Match.*"url"/;
  await assert.rejects(opened.checkWritable(), failure);
  await assert.rejects(opened.store.write('data/a', BYTE), failure);
});

void test("waits while a bucket denies access, and takes no proxy's 404 for a missing file", async (t) => {
  const bucket = imitateS3();
  let status: number | undefined = 403;
  const { opened } = await openBucketStore(t, (request) => (status ? { status } : bucket(request)));
  await assert.rejects(opened.store.write('data/a', BYTE), RetriableError);
  status = undefined;
  await opened.store.write('data/a', BYTE);
  await opened.store.read('data/a');
  for (status of [301, 401, 403, 404]) await assert.rejects(opened.store.read('data/a'), RetriableError);
  status = undefined;
  assert.deepEqual(await opened.store.read('data/a'), Uint8Array.of(1));
});

void test('reading or checking a missing bucket does not create it', async (t) => {
  const { opened, requests } = await openBucketStore(t, () => ({
    status: 404,
    body: '<Error><Code>NoSuchBucket</Code></Error>',
  }));
  assert.deepEqual(await opened.store.list('data'), []);
  assert.equal(await opened.store.read('data/a'), undefined);
  await opened.checkWritable();
  assert.deepEqual(new Set(requests.map(({ method }) => method)), new Set(['GET']));
});

void test('the location of HDFS is its URL if a gateway hides the RPC address', async (t) => {
  const gateway = await ScriptedS3.start();
  t.after(() => gateway.stop());
  gateway.respond = () => ({ status: 307, headers: { location: '/gateway/a/webhdfs/data/v1?_=secret' } });
  const url = `${gateway.endpoint.replace('http', 'webhdfs')}/gateway/a/webhdfs/v1/shop`;
  assert.equal(await open({ url: `${url}/` }).location(), url);
  assert.match(gateway.requests[0]!.url, /^\/gateway\/a\/webhdfs\/v1\/shop\//);
});

void test('rejects an invalid URL, and a config that its scheme would ignore', () => {
  const check = (url: string, others = {}) => checkStoreConfig({ url, ...others } as Config).join();
  for (const url of ['archive', 'C:\\archive', 'webhdfs://a/b', 'swebhdfs://a:1,[::1]:2/b/c/', 'gs://shop'])
    assert.equal(check(url), '');
  for (const url of ['webhdfs://a', 'webhdfs://a,/b', 'webhdfs://a:99999/b', 'webhdfs://a/b/../c'])
    assert.match(check(url), /must have the form webhdfs:/);
  for (const url of ['webhdfs://ada:hidden@a/b', 'webhdfs://a/b?delegation=hidden', 's3://a:hidden@shop'])
    assert.match(check(url), /^"url"(?!.*hidden)/);
  assert.match(check('hdfs://a:8020/b'), /webhdfs:\/\/namenode:9870/);
  assert.match(check('ftp://a/b'), /must be a directory/);
  assert.match(check('archive', { 'hadoop.user': 'ada' }), /"hadoop.user" has no effect/);
  assert.match(check('gs://shop', KEYS), /"aws.access.key.id" has no effect/);
  assert.match(check('webhdfs://a/b', { 'ssl.truststore.location': 'a' }), /location" has no effect/);
  assert.match(check('s3://shop', { 'aws.access.key.id': 'a' }), /Set both/);
});
