import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readProject } from '../file/read-project.ts';
import { describeHosts } from './describe-hosts.ts';

const environment = {
  E: 'e',
  PORT: '8080',
  TOKEN: 'Secret',
  KEY: 'sec/ret',
  URL: 'https://ada:secret@db.example/secret',
};

function hostsOf(config: Record<string, string>): string {
  const text = JSON.stringify({ connectors: { a: { 'connector.class': 'x', ...config } } });
  return describeHosts(readProject('moldau.yaml', { text, environment }).connectors[0]!).join();
}

void test('names a host however the file disguises it', () => {
  for (const config of [
    { url: 'http://good.example\t@evil.example' },
    { url: 'http://good.example,@evil.example' },
    { url: 'http://good.example,http://evil.example' },
    { url: 'http://ev\nil.example' },
    { url: 'http://%65vil.example' },
    { url: 'http://evil.example', other: '${env:E}' },
    { url: 'http://evil.example/${env:E}' },
    { url: 'http://${env:TOKEN}.evil.example' },
    { url: 'postgres://good.example:1,evil.example:2/shop' },
    { url: 'jdbc:postgresql://good.example/shop?host=evil.example' },
    { url: 'postgresql+psycopg://good.example/shop?host=evil.example' },
    { url: 'jdbc:postgresql:shop?host=evil.example' },
    { url: 'webhdfs://good.example:9870,evil.example:9870/archive' },
    { url: 'http://%65vil.example/${env:TOKEN}' },
    { url: 'http://%65vil.example:${env:PORT}' },
    { url: 'http://${env:TOKEN}.%65vil.example' },
    { 'database.hostname': 'evil.example' },
    { 's3.bucket.name': 'evil.example' },
  ] as Record<string, string>[])
    assert.match(hostsOf(config), /evil\.example/, JSON.stringify(config));
});

void test('shows no secret, and no host that does not exist', () => {
  assert.equal(hostsOf({ url: 'http://a,http://b' }), 'hosts: a, b');
  assert.equal(hostsOf({ url: '${env:URL}' }), 'hosts: db.example');
  assert.equal(hostsOf({ url: 'http://${env:TOKEN}.example' }), 'hosts: ********.example');
  assert.equal(hostsOf({ url: 'http://${env:KEY}.example' }), 'hosts: ********');
});
