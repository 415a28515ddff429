// Tests how producers and consumers wait for a registry, with a real broker and the registry's real API.
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { connect, deadLetter, type KafkaError, string, topic } from '@moldau/client';
import { waitUntil } from '@moldau/runtime/test-support';
import { startBroker } from '@moldau/testing';
import { avroRecord, MemoryRegistry } from '../../test-support/memory-registry.ts';
import { SchemaRegistry } from './schema-registry.ts';

const V1 = avroRecord('id');
const V2 = avroRecord('id', 'count?');
const CONFIG = {
  'group.initial.rebalance.delay.ms': 0,
  'offsets.topic.num.partitions': 1,
  'transaction.state.log.num.partitions': 1,
};

async function setUp(t: TestContext) {
  const broker = await startBroker({
    topics: { in: { partitions: 1 }, out: { partitions: 1 }, dead: {} },
    config: CONFIG,
  });
  const kafka = connect({ ...broker.connection, retryBackoff: { initial: 5, max: 20 } });
  t.after(async () => {
    await kafka.close();
    await broker[Symbol.asyncDispose]();
  });
  const server = new MemoryRegistry();
  /** While `status` is set, requests fail with it. */
  const outage = { status: undefined as number | undefined, failures: 0 };
  const registry = new SchemaRegistry({
    url: 'http://registry',
    async transport(url, { method, body }) {
      if (outage.status !== undefined) {
        outage.failures++;
        return new Response('', { status: outage.status });
      }
      const line = `${method} ${url.slice('http://registry'.length)}`;
      const { status, text } = await server.request(line, Buffer.from((body as string | undefined) ?? ''));
      return new Response(text, { status });
    },
  });
  /** Returns a topic whose serde has an empty cache. */
  const typed = <Name extends string>(name: Name, schema = V2) =>
    topic(name, {
      key: string(),
      value: registry.avro<{ id: number; count?: number }>(schema),
      tombstones: true,
    });
  /** Writes one batch with the ids 0 to 3. The last two records have another schema. */
  const writeInput = async (): Promise<void> => {
    const values: Buffer[] = [];
    for (const [id, schema] of [V1, V1, V2, V2].entries())
      values.push(await registry.avro(schema).encode({ id }, 'in'));
    await kafka.producer().sendMany(
      'in',
      values.map((value) => ({ key: 'k', value })),
    );
  };
  const read = async (name: string, count: number): Promise<unknown[]> => {
    await using consumer = kafka.consumer({ group: 'check', topics: [typed(name)], from: 'earliest' });
    const ids: unknown[] = [];
    for await (const { value } of consumer) if (ids.push(value?.id ?? null) === count) break;
    return ids;
  };
  /** Ends the outage after the client has retried. */
  const recover = async (): Promise<void> => {
    await waitUntil(() => outage.failures >= 5);
    Object.assign(outage, { status: undefined, failures: 0 });
  };
  return { kafka, registry, outage, typed, writeInput, read, recover };
}

describe('a registry serde', { concurrency: true }, () => {
  it("keeps a producer's order and values during an outage, without delaying other topics", async (t) => {
    const { kafka, outage, typed, read, recover } = await setUp(t);
    const [producer, out] = [kafka.producer(), typed('out')];
    await producer.send(out, { key: 'k', value: null });
    outage.status = 503;
    const reused = { id: 0 };
    const sent = [1, 2].map((id) => producer.send(out, { key: 'k', value: Object.assign(reused, { id }) }));
    const invalid = assert.rejects(producer.send(out, { key: 'k', value: { id: 0.5 } }), {
      code: 'SERIALIZATION_FAILED',
    });
    sent.push(producer.send(out, { key: 'k', value: null }));
    const many = producer.sendMany(out, [{ key: 'k', value: { id: 3 } }]);
    await producer.send('in', { value: 'other' });
    await recover();
    await Promise.all([...sent, invalid, many]);
    assert.deepEqual(await read('out', 5), [null, 1, 2, null, 3]);
  });

  it('fails a send after maxBlock, at once for an incompatible schema, and on close', async (t) => {
    const { kafka, registry, outage, typed } = await setUp(t);
    await registry.register('out-value', avroRecord('other'));
    const record = { key: 'k', value: { id: 1 } };
    const producer = kafka.producer();
    await assert.rejects(producer.send(typed('out'), record), {
      code: 'SERDE_LOAD_FAILED',
      retriable: false,
      message: /"id" was added without a default/,
    });
    outage.status = 503;
    await assert.rejects(kafka.producer({ maxBlock: 100 }).send(typed('out'), record), {
      code: 'SERDE_LOAD_FAILED',
      retriable: true,
      message: /503/,
    });
    const unsent = assert.rejects(producer.send(typed('out'), record), { code: 'CLOSED' });
    await assert.rejects(producer.close({ timeout: 0 }), { name: 'UnacknowledgedRecords' });
    await unsent;
  });

  it('stalls a consumer in the middle of a batch, and skips no record', async (t) => {
    const { kafka, registry, outage, writeInput, recover } = await setUp(t);
    await writeInput();
    const serde = registry.avro(V2);
    await serde.decode(Uint8Array.of(0, 0, 0, 0, 1, 0));
    outage.status = 503;
    const consumer = kafka.consumer({
      group: 'g',
      topics: [topic('in', { value: serde })],
      from: 'earliest',
      onDeserializationError: () => 'skip',
    });
    const values: unknown[] = [];
    const reading = (async () => {
      for await (const { value } of consumer) if (values.push(value) === 4) break;
    })();
    await waitUntil(() => consumer.status.state === 'stalled' && values.length === 2);
    assert.match((consumer.status as { reason: string }).reason, /cannot load schema 2/);
    await recover();
    await reading;
    assert.deepEqual(
      values,
      [0, 1, 2, 3].map((id) => ({ id, count: 0 })),
    );
  });

  it('skips a record with an unknown id, but stops a run if access is denied', async (t) => {
    const { kafka, outage, typed, writeInput } = await setUp(t);
    await kafka.producer().send('in', { key: 'k', value: Uint8Array.of(0, 0, 0, 0, 199, 0) });
    await writeInput();
    const offsets: number[] = [];
    const done = new AbortController();
    const run = async (): Promise<void> => {
      await using consumer = kafka.consumer({ group: 'g', topics: [typed('in')], from: 'earliest' });
      await consumer.run({
        onFailure: 'skip',
        signal: done.signal,
        handler: ({ offset }) => offsets.push(offset) === 4 && done.abort(),
      });
    };
    outage.status = 401;
    await assert.rejects(run(), { code: 'SERDE_LOAD_FAILED' });
    outage.status = undefined;
    await run();
    assert.deepEqual(offsets, [1, 2, 3, 4]);
  });

  it("does not skip a record whose handler's send fails because of the registry", async (t) => {
    const { kafka, outage, typed, writeInput, read } = await setUp(t);
    await writeInput();
    const [producer, out] = [kafka.producer({ maxBlock: 20 }), typed('out')];
    await kafka.producer().partitionsFor(out);
    const done = new AbortController();
    const run = async (): Promise<void> => {
      await using consumer = kafka.consumer({ group: 'g', topics: ['in'], from: 'earliest' });
      await consumer.run({
        onFailure: 'skip',
        retry: { attempts: 1, backoff: { initial: 1 } },
        signal: done.signal,
        async handler({ offset }, { attempt }) {
          if (attempt === 3) outage.status = undefined;
          await producer.send(out, { key: 'k', value: { id: offset } });
          if (offset === 3) done.abort();
        },
      });
    };
    outage.status = 403;
    await assert.rejects(run(), (error: KafkaError) => /403/.test(error.message));
    outage.status = 503;
    await run();
    assert.deepEqual(await read('out', 4), [0, 1, 2, 3]);
  });

  it('processes every record exactly once across outages of reading and writing', async (t) => {
    const { kafka, outage, typed, writeInput, read, recover } = await setUp(t);
    await writeInput();
    const [out, done] = [typed('out'), new AbortController()];
    const consumer = kafka.consumer({ group: 'g', topics: [typed('in')], from: 'earliest' });
    const producer = kafka.producer({ transactionalId: 'tx', maxBlock: 100 });
    const options = {
      producer,
      onFailure: deadLetter('dead'),
      retry: { attempts: 1 },
      maxWait: 10,
      signal: done.signal,
    };
    let calls = 0;
    outage.status = 503;
    const running = kafka.exactlyOnce(consumer, {
      ...options,
      handler: async (records, tx) => {
        outage.status = ++calls === 1 ? 503 : undefined;
        await Promise.all(records.map(({ key, value }) => tx.send(out, { key, value })));
        if (records.at(-1)!.offset === 3) done.abort();
      },
    });
    await recover();
    await running;
    assert.deepEqual(await read('out', 4), [0, 1, 2, 3]);
  });

  it("sends the Kafka client's OAuth token, and renews it only when it expires", async () => {
    const tokens = [
      { value: 'expired', expiresAt: 0 },
      { value: 'valid', expiresAt: Infinity },
    ];
    await using kafka = connect({
      brokers: ['broker'],
      sasl: { mechanism: 'OAUTHBEARER', token: () => tokens.shift()! },
    });
    const sent: unknown[] = [];
    const registry = new SchemaRegistry({
      url: 'https://registry',
      kafka,
      async transport(_url, { headers }) {
        sent.push(new Headers(headers).get('authorization'));
        return new Response('[]');
      },
    });
    for (let request = 0; request < 3; request++) await registry.listSubjects();
    assert.deepEqual(sent, ['Bearer expired', 'Bearer valid', 'Bearer valid']);
  });

  it('connects to a secured registry with a private CA and a password', async () => {
    await using broker = await startBroker({ secure: true });
    const { tls, sasl } = broker.connection;
    const prepare = (options: object): Promise<number> =>
      new SchemaRegistry({ url: broker.schemaRegistryUrl, requestTimeout: 120_000, ...options })
        .avro(V1)
        .prepare('in');
    await assert.rejects(prepare({ auth: sasl }), { code: 'UNAVAILABLE', message: /certificate/ });
    await assert.rejects(prepare({ tls }), { code: 'ACCESS_DENIED' });
    assert.equal(await prepare({ tls, auth: sasl }), 1);
    await using kafka = connect(broker.connection);
    assert.equal(await prepare({ kafka }), 1);
    assert.throws(() => prepare({ kafka, url: 'http://registry' }), /in clear text/);
  });
});

it('decodes the fields that its schema lacks, and returns bytes that need no header', async (t) => {
  const { registry } = await setUp(t);
  const older = registry.avro<object>(V1);
  const newer = registry.avro<object>(V2);
  const bytes = await newer.encode({ id: 1, count: 5 }, 'in');
  const headers = new Map([['__value_schema_id', bytes.subarray(0, 5)]]);
  assert.deepEqual(await older.decode(bytes), { id: 1 });
  assert.deepEqual(older.deserializeAll!(bytes), { value: { id: 1, count: 5 }, bytes });
  assert.deepEqual(older.deserializeAll!(bytes.subarray(5), headers)?.bytes, bytes);
  assert.notEqual(older.describeSchema!(), newer.describeSchema!());
  assert.equal(older.describeSchema!(), registry.avro(V1).describeSchema!());
});
