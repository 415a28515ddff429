// Tier: ci, because it is slow.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { waitUntil } from '@moldau/runtime/test-support';
import { CLI } from '../../test-support/cli-file.ts';
import { createTempDirectory, ServeProcess } from '../../test-support/serve-process.ts';
import { chooseUrls } from './service-discovery.ts';

const PROJECT = `
name: shop
topics:
  clicks: { partitions: 1, schema: click.avsc }
connectors:
  archive: { connector.class: files, topics: clicks, directory: archive }
services:
  web: { produces: [clicks] }
`;

async function serve(t: TestContext, ...flags: string[]) {
  const data = createTempDirectory(t);
  const broker = new ServeProcess(t, data, '--listen', '127.0.0.1:0', '--http', '127.0.0.1:0', ...flags);
  await waitUntil(() => broker.output.includes('"broker.ready"') || undefined, {
    timeoutMs: 240_000,
    message: () => broker.output,
  });
  const field = (name: string): string => new RegExp(`"${name}":"([^"]+)"`).exec(broker.output)![1]!;
  return { data, address: field('bootstrapServers'), httpUrl: field('url') };
}

function run(cwd: string, env: Record<string, string>, ...args: string[]): Promise<string> {
  const options = { cwd, env: { ...env, MOLDAU_CONFIG: join(cwd, 'profiles.json') } };
  return new Promise((resolve) => {
    execFile(process.execPath, [CLI, ...args], options, (error, stdout, stderr) =>
      resolve(`${error?.code ?? 0} ${stdout}${stderr}`.trim()),
    );
  });
}

test('tries the named host first, and loopback only if a broker is on this machine', () => {
  const advertised = ['http://127.0.0.1:8081', 'http://127.0.0.1:9080/schema-registry'];
  const route = { hosts: ['service', 'pod'], isOnThisMachine: false, usesTls: false };
  assert.deepEqual(chooseUrls(advertised, route), [
    'http://service:9080/schema-registry',
    'http://pod:9080/schema-registry',
    'http://service:8081',
    'http://pod:8081',
  ]);
  assert.ok(chooseUrls(advertised, { ...route, isOnThisMachine: true }).includes('http://127.0.0.1:8081'));
});

test('tries no URL without TLS if the brokers use TLS', () => {
  const route = { hosts: ['broker'], isOnThisMachine: false, usesTls: true };
  assert.deepEqual(chooseUrls(['http://proxy/connect', 'https://10.0.0.1/connect'], route), [
    'https://10.0.0.1/connect',
    'https://broker/connect',
  ]);
  // With a forwarded port, the brokers seem to be on this machine, where any user can listen at port 9080.
  const forwarded = { hosts: ['localhost'], isOnThisMachine: true, usesTls: true };
  assert.deepEqual(chooseUrls(['http://127.0.0.1:9080/connect'], forwarded), []);
});

test('applies schemas and connectors to a secure broker, given only its address and a login', async (t) => {
  const { data, address } = await serve(t, '--secure', '--collector', '127.0.0.1:0');
  const { admin } = JSON.parse(readFileSync(join(data, 'security', 'profiles.json'), 'utf8')).profiles;
  const env = {
    MOLDAU_BROKERS: address,
    MOLDAU_TLS_CA: admin.tls.ca,
    MOLDAU_SASL_USER: admin.sasl.user,
    MOLDAU_SASL_PASSWORD_FILE: admin.sasl.passwordFile,
  };
  const project = createTempDirectory(t);
  writeFileSync(join(project, 'moldau.yaml'), PROJECT);
  writeFileSync(
    join(project, 'click.avsc'),
    '{"type":"record","name":"Click","fields":[{"name":"a","type":"int"}]}',
  );
  assert.match(await run(project, env, 'apply'), /^0 [^]*schema clicks-value[^]*connector archive/);
  assert.match(
    readFileSync(join(project, '.moldau', 'services', 'web.env'), 'utf8'),
    /REGISTRY_URL=https:.*\/schema-registry\nMOLDAU_SCHEMA_REGISTRY_AUTH=kafka\n/,
  );
  assert.match(await run(project, env, 'schemas', 'list'), /^0 [^]*clicks-value/);
});

test("finds the worker without a registry, and never uses another cluster's", async (t) => {
  const own = await serve(t, '--schema-registry', 'off');
  const config = `moldau.schema.registry.advertised.urls=${own.httpUrl}/schema-registry`;
  const other = await serve(t, '--set', config);
  const cwd = createTempDirectory(t);
  const [found, absent, foreign] = await Promise.all([
    run(cwd, { MOLDAU_BROKERS: own.address }, 'connect', 'status'),
    run(cwd, { MOLDAU_BROKERS: own.address }, 'schemas', 'list'),
    run(cwd, { MOLDAU_BROKERS: other.address }, 'connect', 'status'),
  ]);
  assert.match(found, /^0/);
  assert.match(absent, /^2 .*have no built-in schema registry/);
  assert.match(foreign, /^5 .*\/connect serves another cluster/);
});
