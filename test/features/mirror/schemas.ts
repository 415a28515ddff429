// Mirrors the topic of a schema registry on Kafka into the built-in registry.
import assert from 'node:assert/strict';
import { eventually, freePort } from '@moldau/runtime/test-support';
import { RegistryProcess } from '../registry/registry-process.ts';
import { restCall, restJson, schemaWithField } from '../registry/rest-call.ts';
import type { Fixture } from './fixture.ts';
import { WAIT } from './site.ts';

const register = (url: string, subject: string, field: string) =>
  restCall(`${url}/subjects/${subject}/versions`, { body: schemaWithField(field) });
const readSchemas = (url: string) => restJson<{ id: number }[]>(`${url}/schemas?deleted=true`);

export async function schemas(fixture: Fixture): Promise<string> {
  const { source } = await fixture.useSharedKafka();
  const original = await fixture.cleanup.use(new RegistryProcess(['-b', source.bootstrap])).start();
  const address = `127.0.0.1:${await freePort()}`;
  const target = fixture.connect((await fixture.startBroker([], ['--schema-registry', address])).bootstrap);
  const url = `http://${address}`;
  const registerOnSource = async (subject: string, field: string): Promise<void> =>
    assert.equal((await register(original.url, subject, field)).status, 200);
  const awaitSchemas = () =>
    eventually(async () => assert.deepEqual(await readSchemas(url), await readSchemas(original.url)), WAIT);
  for (const field of 'abc') await registerOnSource('orders-value', field);
  await restJson(`${original.url}/subjects/orders-value/versions/2`, { method: 'DELETE' });
  // The target's registry is already running when the mirror begins.
  assert.deepEqual(await readSchemas(url), []);
  await target.mirror(['create', 'old', '--from', source.bootstrap, '--schemas']);
  await awaitSchemas();
  await registerOnSource('payments-value', 'd');
  await awaitSchemas();

  const rejected = await register(url, 'orders-value', 'e');
  assert(
    rejected.status >= 400 && rejected.status < 500 && /mirror/.test(rejected.text),
    JSON.stringify(rejected),
  );
  // A serializer registers the schema that it uses, and must get the id of the copy.
  assert.equal(JSON.parse((await register(url, 'payments-value', 'd')).text).id, 4);

  await registerOnSource('payments-value', 'f');
  await target.promote('old');
  const accepted = await register(url, 'orders-value', 'e');
  assert.equal(accepted.status, 200, accepted.text);
  // A promotion skips leader epochs, and therefore ids.
  assert(JSON.parse(accepted.text).id > 5, accepted.text);
  assert.deepEqual(
    (await readSchemas(url)).map(({ id }) => id).sort((a, b) => a - b),
    [1, 2, 3, 4, 5, JSON.parse(accepted.text).id],
  );
  return `a write before the promotion gets ${rejected.status} ${rejected.text}`;
}
