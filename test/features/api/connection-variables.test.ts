import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { SchemaRegistry, type SchemaRegistryOptions } from '@moldau/registry';

const PEM = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n';
const SERVICE = {
  MOLDAU_BROKERS: 'a:1, b:2',
  MOLDAU_TLS_CA: Buffer.from(PEM).toString('base64'),
  MOLDAU_SASL_USER: 'api',
  MOLDAU_SASL_PASSWORD: 'secret',
  MOLDAU_SCHEMA_REGISTRY_URL: 'https://a/registry',
  MOLDAU_SCHEMA_REGISTRY_AUTH: 'kafka',
};
const runtime = { network: { connect: () => Promise.reject(new Error('unused')) } };

function withVariables<T>(variables: Record<string, string>, run: () => T): T {
  const { env } = process;
  process.env = variables;
  try {
    return run();
  } finally {
    process.env = env;
  }
}

async function firstRequest(variables: Record<string, string>, options: SchemaRegistryOptions = {}) {
  let request: unknown;
  const transport = async (url: string, { headers }: RequestInit): Promise<Response> => {
    request = [new URL(url).host, new Headers(headers).get('authorization')];
    return Response.json([]);
  };
  await withVariables(variables, () => new SchemaRegistry({ ...options, transport })).listSubjects();
  return request;
}

test('connect() takes credentials from the environment only if it has no brokers', async () => {
  await using kafka = withVariables(SERVICE, () => connect({ runtime }));
  assert.deepEqual(kafka.cluster.credentials(), {
    tls: { ca: PEM },
    sasl: { mechanism: 'SCRAM-SHA-512', username: 'api', password: 'secret' },
  });
  await using other = withVariables(SERVICE, () => connect({ brokers: ['c:3'] }));
  assert.deepEqual(other.cluster.credentials(), { tls: undefined, sasl: undefined });
});

test('connect() names the variable that is invalid, but not its value', () => {
  const invalid = {
    MOLDAU_SASL_PASSWORD: '',
    MOLDAU_SASL_PASSWORD_FILE: 'secret',
    MOLDAU_SASL_MECHANISM: 'secret',
    MOLDAU_TLS: 'false',
    MOLDAU_TLS_KEY: 'secret',
  };
  for (const [name, value] of Object.entries(invalid))
    assert.throws(() => withVariables({ ...SERVICE, [name]: value }, connect), {
      code: 'INVALID_ARGUMENT',
      message: new RegExp(`^(?!.*secret).*${name}\\b`),
    });
});

test('SchemaRegistry takes credentials from the environment only if it has no URL', async () => {
  assert.deepEqual(await firstRequest(SERVICE), ['a', `Basic ${btoa('api:secret')}`]);
  assert.deepEqual(await firstRequest(SERVICE, { url: 'https://c' }), ['c', null]);
  assert.deepEqual(await firstRequest({ ...SERVICE, MOLDAU_SCHEMA_REGISTRY_AUTH: '' }), ['a', null]);
});

test('SchemaRegistry uses the local registry only for the local broker', async () => {
  assert.deepEqual(await firstRequest({}), ['127.0.0.1:9080', null]);
  await assert.rejects(firstRequest({ MOLDAU_BROKERS: 'a:1' }), /MOLDAU_SCHEMA_REGISTRY_URL/);
});
