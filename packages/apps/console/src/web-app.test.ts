import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { createWebApp } from './web-app.ts';

test('gives a schema registry client a permanent error that names the correct path', async () => {
  const app = createWebApp(assert.ifError);
  const client = new RegistryClient({
    url: 'http://console',
    transport: async (url, init) => app.request(url, init),
  });
  for (const request of [() => client.getSchema(1), () => client.register('a', { schema: '"int"' })])
    await assert.rejects(request, { retriable: false, message: /under \/schema-registry/ });
});
