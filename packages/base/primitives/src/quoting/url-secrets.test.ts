import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hasUrlSecret, listUrlSecrets } from './url-secrets.ts';

test('a URL is a secret if its user info, path or query can hold one', () => {
  for (const [name, value] of [
    ['http.url', 'https://hooks.example/services/T0/B0/abc'],
    ['http.url', 'https://hooks.example?abc'],
    ['http.url', 'hooks.example/abc'],
    ['http.url', 'htps://hooks.example/abc'],
    ['http.url', 'https://${file:/etc/hook:host}/abc'],
    ['api1.http.api.path', '/abc'],
    ['slack.webhook', ' HTTPS://hooks.example/abc'],
    ['connection.url', 'http://a:9200, http://b:9200/abc'],
    ['connection.url', 'postgres://ada:abc@db/shop'],
    ['connection.url', 'jdbc:sqlserver://db;pwd=abc'],
    ['url', 'az://archive/shop?sv=1&sig=abc'],
    ['value.converter.schema.registry.url', 'https://registry.example/?abc'],
  ] as const)
    assert.equal(hasUrlSecret(name, value), true, value);
});

test('a host, a directory and a reference are no secrets', () => {
  for (const [name, value] of [
    ['http.url', 'https://hooks.example:8443/'],
    ['http.url', '${file:/etc/hook:url}'],
    ['connection.url', 'http://a:9200,http://b:9200/'],
    ['connection.url', 'postgres://db/shop?sslmode=require'],
    ['url', 'http://namenode:9870/archive'],
    ['value.converter.schema.registry.url', 'http://localhost:9080/schema-registry'],
    ['schema', '{"$schema":"https://json-schema.org/draft-07/schema"}'],
  ] as const)
    assert.equal(hasUrlSecret(name, value), false, value);
});

test('lists the parts that a server can quote, but no ordinary word', () => {
  assert.deepEqual(listUrlSecrets('http.url', 'https://hooks.example/orders/k3y?token=T0KEN'), [
    '/orders/k3y?token=T0KEN',
    '/orders/k3y',
    'token=T0KEN',
    'k3y',
    'T0KEN',
  ]);
});
