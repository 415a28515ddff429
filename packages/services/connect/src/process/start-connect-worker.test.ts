// Tier: ci, because it is slow.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cdcConnectors } from '@moldau/cdc';
import { connect, type ConsumerRecord, type Kafka } from '@moldau/client';
import { startBroker, type TestBroker } from '@moldau/testing';
import { waitUntil } from '@moldau/runtime/test-support';
import { defineSink, defineSource } from '../api/connector.ts';
import { type RunningConnectWorker, startConnectWorker } from './start-connect-worker.ts';
import { optional, secret, nonEmptyString } from '../config/config-def.ts';

/** The written values, by the name of the worker that wrote them. */
type Written = Map<string, unknown[]>;

/** The response fields that these tests inspect. */
interface Body {
  readonly connector: { readonly state: string; readonly trace: string };
  readonly tasks?: readonly { readonly state: string; readonly trace?: string; readonly worker_id: string }[];
  readonly config: unknown;
  readonly shop: { readonly topics: readonly string[] };
}

interface RestResponse {
  readonly status: number;
  readonly body: Body;
}

async function startWorker(
  broker: TestBroker,
  written: Written,
  name: string,
  kafka?: Kafka,
): Promise<RunningConnectWorker> {
  const values: unknown[] = [];
  written.set(name, values);
  const plugins = [
    ...cdcConnectors,
    defineSink({
      name: 'kept',
      doc: 'for the test',
      configDef: {
        password: optional(secret(nonEmptyString('a secret'))),
        fails: optional(nonEmptyString('the error to throw when the sink is opened')),
      },
      resetOffsets: (_, partitions) => Promise.resolve(void values.push(partitions?.length ?? 'all')),
      open: ({ config }) => {
        if (config.fails !== undefined) throw new Error(config.fails);
        return {
          write: (records) => Promise.resolve(void values.push(...records.map(({ value }) => value))),
        };
      },
    }),
    defineSource({
      name: 'ticks',
      doc: 'for the test',
      configDef: {},
      open: async ({ send }) => {
        await send({ value: name });
        return { close: () => Promise.resolve() };
      },
    }),
  ];
  return startConnectWorker({
    kafka: kafka ?? { brokers: broker.brokers },
    listen: { host: '127.0.0.1', port: 0 },
    // A test cuts off a worker that has its own client. The others must outlast a pause of this process.
    ...(kafka === undefined ? {} : { sessionTimeout: 2000 }),
    converters: { 'value.converter': 'string' },
    plugins,
  });
}

async function request(
  { address }: RunningConnectWorker,
  call: string,
  body?: unknown,
): Promise<RestResponse> {
  const [method = '', path = ''] = call.split(' ');
  const response = await fetch(`http://${address}${path}`, {
    method,
    ...(body === undefined
      ? {}
      : { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } }),
  });
  const text = await response.text();
  return { status: response.status, body: (text === '' ? {} : JSON.parse(text)) as Body };
}

/** Waits until the connector's tasks are in the given states, and returns their statuses. */
const waitForTaskStates = (
  from: RunningConnectWorker,
  name: string,
  ...states: readonly string[]
): Promise<NonNullable<Body['tasks']>> =>
  waitUntil(async () => {
    const { tasks } = (await request(from, `GET /connectors/${name}/status`)).body;
    return JSON.stringify(tasks?.map(({ state }) => state)) === JSON.stringify(states) && tasks;
  });

const SINK_CONFIG = {
  'connector.class': 'kept',
  topics: 'clicks',
  'tasks.max': 2,
  'value.converter': 'json',
};

async function send(broker: TestBroker, ...values: readonly number[]): Promise<void> {
  await using kafka = connect({ brokers: broker.brokers });
  for (const [partition, value] of values.entries())
    await kafka.producer().send('clicks', { key: null, value: Buffer.from(String(value)), partition });
}

void test('workers share the tasks, and the tasks of a dead worker are reassigned', async () => {
  await using broker = await startBroker({ topics: { clicks: 2 } });
  const written: Written = new Map();
  const killedClient = connect({ brokers: broker.brokers });
  const one = await startWorker(broker, written, 'one', killedClient);
  await using two = await startWorker(broker, written, 'two');
  // Either worker accepts the request. A follower forwards it to the leader.
  assert.equal((await request(two, 'PUT /connectors/shop/config', SINK_CONFIG)).status, 201);
  assert.equal((await request(one, 'PUT /connectors/shop/config', SINK_CONFIG)).status, 200);
  const tasks = await waitForTaskStates(two, 'shop', 'RUNNING', 'RUNNING');
  assert.deepEqual(tasks.map(({ worker_id }) => worker_id).toSorted(), [one.address, two.address].toSorted());
  await send(broker, 1, 2);
  await waitUntil(() => [...written.values()].flat().length === 2);

  await killedClient.cluster.close();
  await waitUntil(async () => {
    const { body } = await request(two, 'GET /connectors/shop/status');
    return body.tasks!.every(({ worker_id }) => worker_id === two.address);
  });
  await send(broker, 3, 4);
  await waitUntil(() => written.get('two')!.includes(3) && written.get('two')!.includes(4));
  assert.equal((await request(two, 'DELETE /connectors/shop')).status, 204);
  await one.close().catch(() => {});
});

void test('serves the probes, and exports the state and counts of its tasks', async () => {
  await using broker = await startBroker({ topics: { clicks: 2 } });
  await using worker = await startWorker(broker, new Map(), 'one');
  const get = async (path: string): Promise<string> =>
    (await fetch(`http://${worker.address}${path}`)).text();
  const waitForSeries = async (...expected: readonly string[]): Promise<void> => {
    let text = '';
    const hasAll = async (): Promise<boolean> => {
      text = await get('/metrics');
      return expected.every((line) => text.includes(`\n${line}\n`));
    };
    await waitUntil(hasAll, { timeoutMs: 240_000, intervalMs: 50, message: () => text });
  };
  assert.deepEqual([await get('/healthz'), await get('/readyz')], ['ok\n', 'ok\n']);
  await send(broker, 1, NaN);
  const tolerance = { 'errors.tolerance': 'all', 'errors.deadletterqueue.topic.name': 'rejected' };
  await request(worker, 'PUT /connectors/shop/config', { ...SINK_CONFIG, ...tolerance, 'tasks.max': 1 });
  await request(worker, 'PUT /connectors/bad/config', { ...SINK_CONFIG, fails: 'no' });
  await request(worker, 'PUT /connectors/clock/config', { 'connector.class': 'ticks', topic: 'ticks' });
  await waitForSeries(
    'kafka_connect_worker_connector_count 3',
    'kafka_connect_worker_connector_failed_task_count{connector="bad"} 2',
    'kafka_connect_connector_status{connector="shop",task="0",status="running"} 1',
    'kafka_connect_sink_task_sink_record_read_total{connector="shop",task="0"} 2',
    'kafka_connect_task_error_deadletterqueue_produce_requests{connector="shop",task="0"} 1',
    'kafka_connect_source_task_source_record_write_total{connector="clock",task="0"} 1',
    'moldau_connect_sink_lag_records{connector="shop",task="0"} 0',
  );
  await request(worker, 'PUT /connectors/shop/pause');
  await waitForSeries('kafka_connect_connector_status{connector="shop",task="0",status="paused"} 1');
});

void test('decodes a connector name once, and ignores repeated and trailing slashes', async () => {
  await using broker = await startBroker();
  await using worker = await startWorker(broker, new Map(), 'one');
  assert.deepEqual((await request(worker, 'GET /connectors/a%2Fb%2520c')).body, {
    error_code: 404,
    message: 'Connector a/b%20c not found',
  });
  for (const [call, status] of [
    ['GET //connectors/', 200],
    ['HEAD /connectors', 200],
    ['PUT /connectors', 405],
    ['PUT /connectors/%E0/config', 404],
  ] as const)
    assert.equal((await request(worker, call)).status, status, call);
});

void test('lists and describes converters, transforms and predicates if connectorsOnly=false', async () => {
  await using broker = await startBroker();
  await using one = await startWorker(broker, new Map(), 'one');
  const classes = async (call: string): Promise<readonly string[]> =>
    ((await request(one, call)).body as unknown as readonly { type: string; class: string }[]).map(
      (item) => `${item.type} ${item.class}`,
    );
  const connectors = await classes('GET /connector-plugins');
  assert.ok(connectors.every((item) => /^(sink|source) /.test(item)));
  const all = await classes('GET /connector-plugins?connectorsOnly=false');
  assert.deepEqual(all.slice(0, connectors.length), connectors);
  for (const item of [
    'converter org.apache.kafka.connect.json.JsonConverter',
    'transformation org.apache.kafka.connect.transforms.Cast$Key',
    'transformation io.debezium.transforms.ExtractNewRecordState',
    'predicate org.apache.kafka.connect.transforms.predicates.RecordIsTombstone',
  ]) {
    assert.ok(all.includes(item), item);
    assert.equal((await request(one, `GET /connector-plugins/${item.split(' ')[1]}/config`)).status, 200);
  }
  const config = Object.fromEntries(Array.from({ length: 500 }, (_, at) => [`x${at}`, '']));
  const validation = 'PUT /connector-plugins/files/config/validate';
  assert.equal((await request(one, validation, { 'connector.class': 'files', ...config })).status, 400);
});

void test('a worker shuts down when the brokers are unreachable', async () => {
  const broker = await startBroker({ topics: { clicks: 1 } });
  const kafka = connect({ brokers: broker.brokers, closeTimeout: 100 });
  const one = await startWorker(broker, new Map(), 'one', kafka);
  await request(one, 'PUT /connectors/shop/config', { ...SINK_CONFIG, 'tasks.max': 1 });
  await waitForTaskStates(one, 'shop', 'RUNNING');
  await broker.close();
  await one.close().catch(() => {});
  await assert.rejects(fetch(`http://${one.address}/`));
  await kafka.close().catch(() => {});
});

void test('pauses, stops, repositions and resumes a connector', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  const written: Written = new Map();
  await using one = await startWorker(broker, written, 'one');
  await request(one, 'POST /connectors', { name: 'shop', config: { ...SINK_CONFIG, 'tasks.max': 1 } });
  await send(broker, 1);
  await waitUntil(() => written.get('one')!.length === 1);
  const topics = async (): Promise<readonly string[]> =>
    (await request(one, 'GET /connectors/shop/topics')).body.shop.topics;
  await waitUntil(async () => (await topics())[0] === 'clicks');
  assert.equal((await request(one, 'PUT /connectors/shop/topics/reset')).status, 202);
  assert.deepEqual(await topics(), []);

  assert.equal((await request(one, 'PUT /connectors/shop/pause')).status, 202);
  await waitForTaskStates(one, 'shop', 'PAUSED');
  assert.equal((await request(one, 'PATCH /connectors/shop/offsets', { offsets: [{}] })).status, 400);
  assert.equal((await request(one, 'PUT /connectors/shop/stop')).status, 204);
  await waitForTaskStates(one, 'shop');
  const partition = { kafka_topic: 'clicks', kafka_partition: 0 };
  const at = (offset: number): object => ({ offsets: [{ partition, offset: { kafka_offset: offset } }] });
  assert.deepEqual((await request(one, 'GET /connectors/shop/offsets')).body, at(1));
  await waitUntil(async () => (await request(one, 'PATCH /connectors/shop/offsets', at(0))).status === 200);
  assert.deepEqual((await request(one, 'GET /connectors/shop/offsets')).body, at(0));
  assert.equal((await request(one, 'DELETE /connectors/shop/offsets')).status, 200);
  // The sink's resetOffsets() was called for one partition, and then for all.
  assert.deepEqual(written.get('one')!.splice(1), [1, 'all']);
  await request(one, 'PUT /connectors/shop/resume');
  await waitUntil(() => written.get('one')!.length === 2);
  assert.deepEqual(written.get('one'), [1, 1]);
});

void test('a connector that cannot be opened fails with the reason, and runs after its config is fixed', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using one = await startWorker(broker, new Map(), 'one');
  const config = { ...SINK_CONFIG, 'tasks.max': '1', password: 'hidden' };
  await request(one, 'PUT /connectors/shop/config', { ...config, fails: 'no such host' });
  assert.equal((await waitForTaskStates(one, 'shop', 'FAILED'))[0]!.trace, 'no such host');
  assert.equal(
    (await request(one, 'POST /connectors/shop/restart?includeTasks=true&onlyFailed=true')).status,
    202,
  );
  assert.equal((await request(one, 'PATCH /connectors/shop/config', { fails: null })).status, 200);
  await waitForTaskStates(one, 'shop', 'RUNNING');
});

void test('stores secrets without showing them, and treats the mask as the stored value', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using kafka = connect({ brokers: broker.brokers });
  await using one = await startWorker(broker, new Map(), 'one');
  const shown = { ...SINK_CONFIG, 'tasks.max': '2', password: '********', name: 'shop' };
  const responses = [
    await request(one, 'PUT /connectors/shop/config', { ...SINK_CONFIG, password: 'hidden' }),
    await request(one, 'PUT /connectors/shop/config', shown),
    await request(one, 'PUT /connectors/avro/config', {
      ...SINK_CONFIG,
      'value.converter': 'avro',
      'value.converter.schema.registry.url': 'http://127.0.0.1:9',
      'value.converter.basic.auth.user.info': 'me:hidden',
    }),
    await request(one, 'GET /connectors?expand=info&expand=status'),
    await request(one, 'PUT /connector-plugins/kept/config/validate', {
      ...SINK_CONFIG,
      password: 'hidden',
      topics: '',
    }),
    await request(one, 'PUT /connectors/shop/config', { ...SINK_CONFIG, pasword: 'hidden' }),
  ];
  assert.doesNotMatch(JSON.stringify(responses), /hidden/);
  assert.deepEqual(responses[1]!.body.config, shown);
  assert.equal(responses[2]!.status, 201);
  const validate = 'PUT /connector-plugins/kept/config/validate?compare=true';
  const compared = await request(one, validate, { ...shown, password: 'hidden' });
  assert.match(JSON.stringify(compared.body), /"changed\w*":\[\]/);
  for await (const { key, value } of kafka.consumer({
    assign: [{ topic: 'connect-configs', partition: 0 }],
    from: 'earliest',
  })) {
    if (Buffer.from(key!).toString() !== 'connector-shop') continue;
    assert.match(JSON.parse(Buffer.from(value!).toString()).properties.password, /^moldau-encrypted:/);
    if (JSON.parse(Buffer.from(value!).toString()).properties.name === 'shop') break;
  }
});

void test('resumes the connectors that Kafka Connect workers stored', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using kafka = connect({ brokers: broker.brokers });
  const config = { 'connector.class': 'kept', topics: 'clicks', 'tasks.max': '1', name: 'shop' };
  await kafka.admin.topics.create({
    topic: 'connect-configs',
    partitions: 1,
    configs: { 'cleanup.policy': 'compact' },
  });
  const existing = {
    'connector-shop': { properties: config },
    'task-shop-0': { properties: config },
    'commit-shop': { tasks: 1 },
  };
  for (const [key, value] of Object.entries({
    ...existing,
    'connector-cassandra': { properties: { 'connector.class': 'CassandraSink' } },
  }))
    await kafka
      .producer()
      .send('connect-configs', { key: Buffer.from(key), value: Buffer.from(JSON.stringify(value)) });
  await send(broker, 1);
  const written: Written = new Map();
  await using one = await startWorker(broker, written, 'one');
  await waitUntil(() => written.get('one')!.length === 1);
  assert.deepEqual(written.get('one'), ['1'], "converted by the worker's default converter");
  const unknown = await waitUntil(async () => {
    const { status, body } = await request(one, 'GET /connectors/cassandra/status');
    return status === 200 && body;
  });
  assert.equal(unknown.connector.state, 'FAILED');
  assert.match(unknown.connector.trace, /"CassandraSink", which is not a known connector/);
});

void test('rejects an internal topic that is not compacted', async () => {
  await using broker = await startBroker({ topics: { 'connect-status': 1 } });
  await assert.rejects(
    startWorker(broker, new Map(), 'one'),
    /connect-status has cleanup.policy=delete.*Set it to compact/,
  );
});

void test('a dead letter names the connector and the task that rejected the record', async () => {
  await using broker = await startBroker({ topics: { clicks: 1, letters: 1 } });
  await using kafka = connect({ brokers: broker.brokers });
  await using one = await startWorker(broker, new Map(), 'one');
  const letters = { 'errors.tolerance': 'all', 'errors.deadletterqueue.topic.name': 'letters' };
  assert.equal(
    (await request(one, 'PUT /connectors/shop/config', { ...SINK_CONFIG, ...letters })).status,
    201,
  );
  await kafka.producer().send('clicks', { key: null, value: Buffer.from('{') });
  const deadLetter = await first(kafka, 'letters');
  assert.equal(deadLetter.headers.text('__connect.errors.connector.name'), 'shop');
  assert.match(deadLetter.headers.text('__connect.errors.task.id')!, /^[01]$/);
});

void test('changes log levels at run time, on one worker or on all', async () => {
  await using broker = await startBroker();
  await using one = await startWorker(broker, new Map(), 'one');
  const levels = async (): Promise<Record<string, { level: string }>> =>
    (await request(one, 'GET /admin/loggers')).body as unknown as Record<string, { level: string }>;
  assert.deepEqual(Object.keys(await levels()), ['root']);
  assert.equal((await request(one, 'GET /admin/loggers/shop')).status, 404);
  assert.equal((await request(one, 'PUT /admin/loggers/shop', { level: 'loud' })).status, 404);
  assert.deepEqual((await request(one, 'PUT /admin/loggers/shop', { level: 'error' })).body, ['shop']);
  assert.equal((await request(one, 'PUT /admin/loggers/root?scope=cluster', { level: 'WARN' })).status, 204);
  assert.deepEqual(
    Object.values(await levels()).map(({ level }) => level),
    ['WARN', 'WARN'],
  );
});

void test('a source has one task in the whole group', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using kafka = connect({ brokers: broker.brokers });
  await using one = await startWorker(broker, new Map(), 'one');
  await request(one, 'PUT /connectors/tick/config', {
    'connector.class': 'ticks',
    topic: 'clicks',
    'tasks.max': 5,
  });
  await waitForTaskStates(one, 'tick', 'RUNNING');
  const record = await first(kafka, 'clicks');
  assert.equal(Buffer.from(record.value!).toString(), 'one');
});

async function first(
  kafka: Kafka,
  topic: string,
): Promise<ConsumerRecord<string, Uint8Array | null, Uint8Array | null>> {
  for await (const record of kafka.consumer({ assign: [{ topic, partition: 0 }], from: 'earliest' }))
    return record;
  throw new Error('the consumer has ended');
}

void test('validation connects to the destination only on request, and marks credentials as important', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using one = await startWorker(broker, new Map(), 'one');
  const validate = async (query: string, config: Readonly<Record<string, string>>) => {
    const call = `PUT /connector-plugins/${config['connector.class']}/config/validate${query}`;
    const { body } = await request(one, call, { name: 'shop', topics: 'clicks', ...config });
    return (
      body as unknown as {
        configs: { definition: { importance: string }; value: { name: string; errors: string[] } }[];
      }
    ).configs;
  };
  const invalid = async (query: string, config: Readonly<Record<string, string>>) =>
    (await validate(query, config)).flatMap(({ value }) => (value.errors.length > 0 ? value.name : []));
  const nowhere = 'http://127.0.0.1:1';
  for (const [plugin, name, value] of [
    ['postgres', 'connection.url', 'postgres://app:secret@127.0.0.1:1/shop'],
    ['webhook', 'http.url', nowhere],
    ['hdfs', 'hdfs.url', nowhere],
    ['search', 'connection.url', nowhere],
  ] as const) {
    const config = { 'connector.class': plugin, [name]: value };
    assert.deepEqual([await invalid('', config), await invalid('?verify=true', config)], [[], [name]]);
  }
  const fields = await validate('', { 'connector.class': 'postgres' });
  assert.partialDeepStrictEqual(
    fields.flatMap(({ definition, value }) => (definition.importance === 'HIGH' ? value.name : [])),
    ['connection.url', 'connection.password', 'connection.user'],
  );
});
