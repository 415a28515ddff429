// Tests the messages at startup when a destination is unavailable or rejects the credentials. They must name
// the config to change and must not contain the password.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { freePort } from '@moldau/runtime/test-support';
import { AccessError } from '../toolkit/access-error.ts';
import { openSink } from '../../test-support/open-sink.ts';

const CREDENTIALS = { 'connection.username': 'shop', 'connection.password': 'hidden' };
const KEYS = { 'aws.access.key.id': 'shop', 'aws.secret.access.key': 'hidden' };

const sinks = (url: string): Readonly<Record<string, Readonly<Record<string, string>>>> => ({
  search: { 'connection.url': url, ...CREDENTIALS },
  hdfs: { 'hdfs.url': url, ...CREDENTIALS },
  s3: { 's3.bucket.name': 'shop', 'store.url': url, ...KEYS },
});

void test('waits after rejected credentials, except in a dry run, and names their configs', async (t) => {
  const errorBody = '<Error><Code>InvalidAccessKeyId</Code><Message>no such key</Message></Error>';
  const server = createServer((_, response) => response.writeHead(401).end(errorBody)).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.after(() => server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  for (const [name, config] of Object.entries(sinks(url))) {
    const sink = await openSink({ 'connector.class': name, ...config });
    await assert.rejects(sink.openPartition({ topic: 'clicks', partition: 0 }, t.signal), AccessError);
    await sink.close?.();
    const dryRun = { topics: [], records: [], reject() {} };
    await assert.rejects(openSink({ 'connector.class': name, ...config }, dryRun), (error: Error) => {
      assert.ok(error instanceof AccessError, `${name}: ${error.message}`);
      assert.match(error.message, name === 's3' ? /"aws.secret.access.key"/ : /"connection.password"/);
      assert.doesNotMatch(error.message, /hidden/);
      return true;
    });
  }
});

void test('waits for an unavailable destination, and logs the config that holds its address', async () => {
  const port = await freePort();
  for (const [name, config] of Object.entries(sinks(`http://127.0.0.1:${port}`))) {
    const sink = await openSink({ 'connector.class': name, ...config });
    const logged = sink.logged.join();
    assert.match(logged, /^waiting for the destination to become available: .*ECONNREFUSED/, name);
    assert.match(logged, /"(connection\.url|hdfs\.url|store\.url)"/, name);
    assert.doesNotMatch(logged, /hidden/);
    await sink.close?.();
  }
});
