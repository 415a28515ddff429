// The subjects of migrated tables, and outbox events that were written while the registry was down.
import assert from 'node:assert/strict';
import { nullable, sendToOutbox, topic } from '@moldau/client';
import { SchemaRegistry } from '@moldau/registry';
import { freePort } from '@moldau/runtime/test-support';
import type { CaseTable, Fixture } from './fixture.ts';

export const CASES: CaseTable = {
  async 'an incompatible migration changes only the default compatibility'(f) {
    await f.sql("create table a (id int primary key, email text); insert into a values (1, 'x')");
    const registry = openRegistry(f);
    await f.start(avro(f));
    await f.sql("alter table a alter email set not null; insert into a values (2, 'y')");
    const records = f.follow(`${f.name}.public.a`);
    await f.until(() => records.length === 2);
    const { after } = await registry.avro<{ after: unknown }>().decode(records[1]!.value!);
    assert.deepEqual(after, { id: 2, email: 'y' });
    assert.equal((await registry.getConfig(`${f.name}.public.a-value`)).compatibilityLevel, 'NONE');
    await assert.rejects(registry.getConfig(`${f.name}.public.a-key`), { code: 'NOT_FOUND' });
  },

  async "a subject's own compatibility sets its table aside until the user changes it"(f) {
    await f.sql(`create table a (id int primary key, email text); insert into a values (1, 'x');
      create table b (id int primary key)`);
    const registry = openRegistry(f);
    const subject = `${f.name}.public.a-value`;
    await registry.setConfig(subject, { compatibilityLevel: 'BACKWARD' });
    await f.start(avro(f));
    await f.sql(
      "alter table a alter email set not null; insert into a values (2, 'y'); insert into b values (1)",
    );
    const others = f.follow(`${f.name}.public.b`);
    await f.until(() => others.length === 1);
    await f.waitUntilSetAside(/public\.a is set aside.*public\.a-value to NONE/);
    assert.equal((await registry.getConfig(subject)).compatibilityLevel, 'BACKWARD');
    await registry.setConfig(subject, { compatibilityLevel: 'NONE' });
    const records = f.follow(`${f.name}.public.a`);
    await f.until(() => records.length === 3 && f.status.reason === undefined);
    const { after } = await registry.avro<{ after: unknown }>().decode(records[2]!.value!);
    assert.deepEqual(after, { id: 2, email: 'y' });
  },

  async 'an event that is written while the broker is down reaches its topic with default configs'(f) {
    const address = `127.0.0.1:${await freePort()}`;
    const broker = await f.startBroker(f.options.scratch(), ['--http', address], await freePort());
    await f.useBroker(broker);
    await f.start({ 'outbox.topics': 'events' });
    await broker.kill();
    const serde = new SchemaRegistry({ url: `http://${address}/schema-registry` }).avro<string>({
      schema: '"string"',
    });
    await sendToOutbox(await f.connect(), topic('events', { value: serde }), { value: 'a' });
    await broker.start();
    const partitions = [0, 1, 2].map((partition) => f.follow('events', partition));
    await f.until(() => partitions.flat().length > 0);
    assert.equal(await serde.decode(partitions.flat()[0]!.value!), 'a');
  },

  async 'the source adds the schema ids that an application could not get'(f) {
    const name = `${f.name}-events`;
    const config = { 'outbox.topics': name };
    const client = await f.connect();
    const send = (text: string, { url = f.broker.schemaRegistryUrl, schema = '"string"' } = {}) => {
      const down = new SchemaRegistry({ url, transport: () => Promise.reject(new Error('refused')) });
      const key = down.protobuf<{ id: string }>({
        schema: 'syntax = "proto3"; message K { string id = 1; }',
      });
      const events = topic(name, { key: nullable(key), value: down.avro<string>({ schema }) });
      return sendToOutbox(client, events, { key: { id: text }, value: text });
    };
    await f.start({ ...config, ...avro(f) });
    await assert.rejects(send('invalid', { schema: '"int"' }), { code: 'SERIALIZATION_FAILED' });
    await send('a');
    await send('incompatible', { schema: '{"type": "enum", "name": "E", "symbols": ["incompatible"]}' });
    await send('b');
    const rejected = f.follow(`${f.name}.rejected`);
    const records = f.follow(name);
    await send('unknown', { url: 'http://127.0.0.1:1' });
    await send('c');
    await f.until(() => records.length === 3 && rejected.length === 2);
    const registry = openRegistry(f);
    const decoded = records.map(async ({ key, value }) => [
      (await registry.protobuf<{ id: string }>().decode(key!)).id,
      await registry.avro().decode(value!),
    ]);
    assert.deepEqual((await Promise.all(decoded)).join(' '), 'a,a b,b c,c');
  },
};

function openRegistry(f: Fixture): SchemaRegistry {
  return new SchemaRegistry({ url: f.broker.schemaRegistryUrl, requestTimeout: 120_000 });
}

function avro(f: Fixture): Record<string, string> {
  return {
    'key.converter': 'avro',
    'key.converter.schema.registry.url': f.broker.schemaRegistryUrl,
    'value.converter': 'avro',
    'value.converter.schema.registry.url': f.broker.schemaRegistryUrl,
  };
}
