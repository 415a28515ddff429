// Tier: slow, because it takes many seconds.
// Runs requests through a real broker, the archive and the search sink, in simulated time.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ArchiveTable } from '@moldau/archive-format/archive-table';
import { MemoryTable, readRecords } from '@moldau/archive-format/test-support/memory-table';
import { zstdDecompressSync } from 'node:zlib';
import { hours } from '@moldau/primitives';
import { ERASURES_TOPIC } from '@moldau/protocol';
import { openArchiveSink } from '../../test-support/simulated-archive.ts';
import { DAY, MINUTE, SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { SimulatedSearchEngine } from '../../test-support/simulated-search-engine.ts';
import { connectTo, type Transport, withTransport } from '../../test-support/simulated-search-sink.ts';
import { defineSink } from '../api/connector.ts';
import { startConnectors } from '../process/start-connectors.ts';
import { addProgress, describeCopies, findRequest, forget, type ListedConnector } from './forget.ts';

const CONFIGS = {
  backup: { 'connector.class': 'archive', topics: 'clicks' },
  index: {
    'connector.class': 'search',
    topics: 'clicks',
    'connection.url': 'http://search',
    index: '{topic}-{day}',
  },
};

/** The topic `clicks`, with the sinks `backup` and `index`. */
async function setUp(simulation: SimulatedConnect) {
  const { kafka, logger } = simulation;
  const { clock } = simulation.cluster.scheduler;
  await kafka.admin.topics.create({ topic: 'clicks', partitions: 2 });
  const destinations = { table: new MemoryTable(), engine: new SimulatedSearchEngine(), isDown: false };
  const transport: Transport = (url, init) =>
    destinations.isDown ? Promise.reject(new Error('no route')) : connectTo(destinations.engine)(url, init);
  const plugins = [
    withTransport(transport, 'search'),
    defineSink({
      name: 'memory',
      doc: '',
      configDef: {},
      storesOffsets: true,
      keepsBytes: true,
      open: (context) => openArchiveSink({ ...context, store: destinations.table.store }),
    }),
  ];
  const producer = kafka.producer();
  const subject = (...keys: string[]) => ({
    kafka,
    keys: keys.map((key) => Buffer.from(key)),
    topics: ['clicks'],
    signal: new AbortController().signal,
  });
  const openArchive = async () => destinations.table.store;
  let hosts = 0;
  const start = async (name = '') => {
    const host = `sink-${hosts++}`;
    const connectors = {
      [`backup${name}`]: { ...CONFIGS.backup, 'connector.class': 'memory' },
      [`index${name}`]: { ...CONFIGS.index, 'connector.class': 'simulated' },
    };
    const running = await startConnectors({ kafka: simulation.connect(host), plugins, connectors, logger });
    running.stopped.catch(() => {});
    const list = (): Record<string, ListedConnector> =>
      Object.fromEntries(
        Object.entries(CONFIGS).map(([each, config], position) => {
          const { erasures } = running.status.connectors[position]!;
          return [each, { info: { config }, status: { tasks: [{ state: 'RUNNING', erasures }] } }];
        }),
      );
    /** Returns the outcome of each sink, as `--status` does. */
    const readStatus = async (key: string): Promise<string[]> => {
      const options = { ...subject(key), connectors: list(), openArchive };
      const copies = addProgress(await describeCopies(options), (await findRequest(options))!, options);
      return copies.slice(0, 2).map(({ outcome, reason = '' }) => `${outcome} ${reason}`.trim());
    };
    return { host, readStatus, status: () => running.status, close: () => running.close() };
  };
  return {
    destinations,
    subject,
    openArchive,
    start,
    /** The page is the key and the number, such as `ada 1`. */
    send: (key: string, n: number, timestamp = Math.floor(clock.now())) =>
      producer.send('clicks', { key, value: JSON.stringify({ page: `${key} ${n}` }), timestamp }),
    expectPages: async (expected: readonly string[]): Promise<void> => {
      const toPage = (source: unknown): string => (source as { page: string }).page;
      const archived = (await readRecords(destinations.table.store)).map(({ value }) =>
        toPage(JSON.parse(Buffer.from(value!).toString())),
      );
      const days = [-3, -2, -1, 0, 1].map((day) =>
        new Date(clock.now() + day * DAY).toISOString().slice(0, 10),
      );
      const indexed = days.flatMap((day) => Object.values(destinations.engine.documents(`clicks-${day}`)));
      assert.deepEqual(
        { archived: archived.sort(), indexed: indexed.map(toPage).sort() },
        { archived: expected, indexed: expected },
      );
    },
  };
}

/** Also looks into the zstd frames, of which a Parquet file has one for each page. */
function hasText(file: Uint8Array, text: string): boolean {
  const bytes = Buffer.from(file);
  const starts = bytes.keys().filter((at) => at + 4 <= bytes.length && bytes.readUInt32LE(at) === 0xfd2fb528);
  return bytes.includes(text) || starts.some((at) => zstdDecompressSync(bytes.subarray(at)).includes(text));
}

test("erases a key's records so far, also buffered and post-dated ones, and stores its later ones", () =>
  SimulatedConnect.run(async (simulation) => {
    const { destinations, subject, start, send, expectPages } = await setUp(simulation);
    const { clock } = simulation.cluster.scheduler;
    const sinks = await start();
    await Promise.all([send('ada', 1, Math.floor(clock.now()) - 2 * DAY), send('ada', 2), send('bob', 1)]);
    await simulation.sleep(2 * MINUTE);
    await expectPages(['ada 1', 'ada 2', 'bob 1']);
    await Promise.all([send('ada', 3), send('ada', 4, Math.floor(clock.now()) + MINUTE), send('bob', 2)]);
    await forget(subject('ada'));
    assert.deepEqual(await sinks.readStatus('ada'), ['waiting', 'waiting']);
    await simulation.sleep(30 * SECOND);
    assert.deepEqual(await sinks.readStatus('ada'), ['erased', 'erased']);
    await expectPages(['bob 1', 'bob 2']);

    await simulation.sleep(MINUTE);
    await send('ada', 5);
    await simulation.sleep(hours(2) - 90 * SECOND);
    await expectPages(['ada 5', 'bob 1', 'bob 2']);
    const files = [...destinations.table.store.files().values()];
    const found = [1, 2, 3, 4, 5].filter((n) => files.some((file) => hasText(file, `ada ${n}`)));
    assert.deepEqual(found, [5]);
  }));

test('a sink that is stopped, replays the topic or has an old copy of its destination keeps no erased record', () =>
  SimulatedConnect.run(async (simulation) => {
    const { destinations, subject, start, send, expectPages } = await setUp(simulation);
    let sinks = await start();
    await Promise.all([send('ada', 1), send('bob', 1)]);
    await simulation.sleep(2 * MINUTE);
    await sinks.close();
    const oldFiles = destinations.table.store.files();
    await send('ada', 2);
    await forget(subject('ada'));
    const restart = async (name?: string): Promise<void> => {
      sinks = await start(name);
      await simulation.sleep(2 * MINUTE);
      await expectPages(['bob 1']);
      await sinks.close();
    };
    await restart();

    destinations.table = new MemoryTable();
    for (const [path, content] of oldFiles) await destinations.table.store.write(path, content);
    await restart();

    Object.assign(destinations, { table: new MemoryTable(), engine: new SimulatedSearchEngine() });
    await restart('-rebuilt');
    const files = [...destinations.table.store.files().values()];
    assert(!files.some((file) => hasText(file, 'ada ')), 'the replay has written the records');
  }));

test('a request outlasts an unreachable destination and a dead worker, and says why it waits', () =>
  SimulatedConnect.run(async (simulation) => {
    const { destinations, subject, start, send, expectPages } = await setUp(simulation);
    const first = await start();
    await Promise.all([send('ada', 1), send('bob', 1)]);
    await simulation.sleep(2 * MINUTE);
    destinations.isDown = true;
    await forget(subject('ada'));
    await simulation.sleep(5 * MINUTE);
    assert.match((await first.readStatus('ada')).join(), /^erased,waiting .*no route/);
    assert.match(first.status().connectors[1]!.warning!, /Cannot erase forgotten keys/);
    await first.close();
    destinations.isDown = false;
    const second = await start();
    await simulation.sleep(MINUTE);
    assert.deepEqual(await second.readStatus('ada'), ['erased', 'erased']);
    await expectPages(['bob 1']);
  }));

test('a script with a thousand requests rewrites a file once', () =>
  SimulatedConnect.run(async (simulation) => {
    const { destinations, subject, start, send, expectPages } = await setUp(simulation);
    const keys = Array.from({ length: 1000 }, (_, n) => `visitor-${n}`);
    await start();
    await Promise.all([...keys, 'bob'].map((key) => send(key, 1)));
    await simulation.sleep(2 * MINUTE);
    const { store } = destinations.table;
    const before = (await (await ArchiveTable.load(store, 'clicks'))!.listFiles()).length;
    const stored = store.files('clicks/data').size;
    for (let first = 0; first < keys.length; first += 10) {
      await forget(subject(...keys.slice(first, first + 10)));
      await simulation.sleep(3 * SECOND);
    }
    await simulation.sleep(MINUTE);
    await expectPages(['bob 1']);
    assert.equal(store.files('clicks/data').size - stored, 1, `of ${before} files, one has another key`);
  }));

test('skips and reports an invalid request, and stores no key in plain text', () =>
  SimulatedConnect.run(async (simulation) => {
    const { kafka } = simulation;
    const { subject, start, send, expectPages } = await setUp(simulation);
    const sinks = await start();
    await Promise.all([send('ada', 1), send('bob', 1)]);
    await forget(subject('ada'));
    await using consumer = kafka.consumer({ assign: [{ topic: ERASURES_TOPIC, partition: 0, offset: 0 }] });
    const [{ key, value }] = (await consumer.source.poll(1))!.records as never as [
      { key: Buffer; value: Buffer },
    ];
    assert.match(
      `${Buffer.from(key).toString()} ${Buffer.from(value).toString()}`,
      /^clicks\/\w{32} \{[\w":,]+\}$/,
    );
    await kafka.producer().sendMany(ERASURES_TOPIC, [
      { key, value: '{"version":2}' },
      { key: 'clicks/bob', value },
    ]);
    await simulation.sleep(2 * MINUTE);
    await expectPages(['bob 1']);
    assert.match(sinks.status().connectors[0]!.warning!, /2 requests .* are skipped/);
  }));

test("a key's post-dated record behind an open transaction is covered, and extends no other key's request", () =>
  SimulatedConnect.run(async (simulation) => {
    const { subject, start, send, expectPages } = await setUp(simulation);
    const { clock } = simulation.cluster.scheduler;
    await start();
    const transaction = simulation.kafka.producer({ transactionalId: 't' }).transaction(async (tx) => {
      for (const partition of [0, 1])
        await tx.send('clicks', { partition, key: 'bob', value: '{"page":"bob"}' });
      await simulation.sleep(10 * SECOND);
    });
    await simulation.sleep(2 * SECOND);
    await send('eve', 1, Math.floor(clock.now()) + 59 * MINUTE);
    await Promise.all([forget(subject('ada', 'eve')), transaction]);
    await simulation.sleep(SECOND);
    await send('ada', 1);
    await simulation.sleep(2 * MINUTE);
    await expectPages(['ada 1', 'bob', 'bob']);
  }));

test("an event cannot take the sink's fields, and a document without them is reported", () =>
  SimulatedConnect.run(async (simulation) => {
    const { destinations, subject, start, send, expectPages } = await setUp(simulation);
    const sinks = await start();
    const value = '{"page":"anonymous","@record_key":{"a":1},"@record_time":"soon"}';
    await simulation.kafka.producer().send('clicks', { value });
    await simulation.sleep(10 * SECOND);
    await send('ada', 1);
    await simulation.sleep(2 * MINUTE);
    await forget(subject('ada'));
    await simulation.sleep(MINUTE);
    assert.deepEqual(await sinks.readStatus('ada'), ['erased', 'erased']);
    await expectPages(['anonymous']);

    destinations.engine.handle('PUT', '/clicks-2026-01-01/_doc/old', '{"page":"bob 1"}');
    await forget(subject('bob'));
    await simulation.sleep(MINUTE);
    assert.match(
      (await sinks.readStatus('bob'))[1]!,
      /^stays The index clicks-2026-01-01 has documents without/,
    );
  }));

test('carries out the first request after someone has deleted the topic of the requests', () =>
  SimulatedConnect.run(async (simulation) => {
    const { subject, start, send, expectPages } = await setUp(simulation);
    const sinks = await start();
    await Promise.all([send('ada', 1), send('bob', 1), send('eve', 1)]);
    await forget(subject('eve'));
    await simulation.sleep(2 * MINUTE);
    await simulation.kafka.admin.topics.delete(ERASURES_TOPIC);
    await forget(subject('ada'));
    assert.deepEqual(await sinks.readStatus('ada'), ['waiting', 'waiting']);
    await simulation.sleep(2 * MINUTE);
    assert.deepEqual(await sinks.readStatus('ada'), ['erased', 'erased']);
    await expectPages(['bob 1']);
  }));

test('lists every copy with its outcome, and rejects a misspelled topic', () =>
  SimulatedConnect.run(async (simulation) => {
    const { kafka } = simulation;
    const { subject, openArchive, start, send } = await setUp(simulation);
    await start();
    await Promise.all([send('ada', 1), send('ada', 2), send('bob', 1)]);
    for (const topic of ['profiles', 'prices', 'dlq.mail', 'orders']) {
      const configs = { 'cleanup.policy': topic.startsWith('pr') ? 'compact' : 'delete' };
      await kafka.admin.topics.create({ topic, partitions: 1, configs });
      await kafka.producer().send(topic, { key: topic === 'prices' ? 'pen' : 'ada', value: '1' });
    }
    await simulation.sleep(2 * MINUTE);
    const configs = {
      ...CONFIGS,
      hook: { 'connector.class': 'webhook', 'topics.regex': 'cl.*' },
      lake: { 'connector.class': 's3', topics: 'orders, clicks' },
      other: { 'connector.class': 's3', topics: 'orders' },
    };
    const connectors = Object.fromEntries(
      Object.entries(configs).map(([name, config]) => [
        name,
        { info: { config }, status: { tasks: [{ state: 'RUNNING' }] } },
      ]),
    );
    const options = { ...subject('ada'), connectors, openArchive };
    assert.deepEqual(
      (await describeCopies(options)).map(({ kind, name, count, outcome, keptMs = 0 }) =>
        [kind, name, count?.records, outcome, Math.ceil(keptMs / hours(1))].join(),
      ),
      [
        'archive,backup,2,planned,2',
        'index,index,,planned,0',
        'topic,clicks,2,expires,186',
        'dead-letters,dlq.mail,1,expires,186',
        'webhook,hook,,stays,0',
        'export,lake,,stays,0',
        'compacted-topic,profiles,1,stays,0',
      ],
    );
    for (const call of [describeCopies, forget])
      await assert.rejects(call({ ...options, topics: ['restored.clicks'] }), /Name clicks/);
    await assert.rejects(describeCopies({ ...options, topics: ['clikcs'] }), {
      code: 'UNKNOWN_TOPIC_OR_PARTITION',
    });

    // The default retention waits for a sink that is away, so only a chosen one has a date.
    const describeTopic = async (tasks: { state: string; trace?: string }[]) => {
      const hook = { ...connectors['hook']!, status: { tasks } };
      const copies = await describeCopies({ ...options, connectors: { ...connectors, hook } });
      const { outcome, reason } = copies.find(({ kind }) => kind === 'topic')!;
      return [outcome, reason];
    };
    for (const tasks of [[], [{ state: 'PAUSED' }], [{ state: 'RUNNING', trace: 'no route' }]])
      assert.deepEqual(await describeTopic(tasks), [
        'stays',
        'Its default retention waits for the connector hook.',
      ]);
    await kafka.admin.configs.alter({ type: 'topic', name: 'clicks', set: { 'retention.ms': String(DAY) } });
    assert.deepEqual(await describeTopic([]), ['expires', undefined]);

    // The backup has an archive in a directory, even if it has nothing else that expires.
    simulation.cluster.running.brokers[0]!.context.mirrors.backup = { pointAgeMs: 0, retentionMs: DAY };
    const findBackupMs = async (url: string) => {
      const config = { 'connector.class': 'archive', topics: 'profiles', url };
      const request = {
        ...options,
        ...subject('eve'),
        topics: ['profiles'],
        connectors: { lake: { info: { config } } },
      };
      return (await describeCopies(request)).find(({ kind }) => kind === 'backup')?.keptMs;
    };
    assert.equal(await findBackupMs('archive'), 2 * DAY + hours(4));
    assert.equal(await findBackupMs('s3://lake/archive'), undefined);
  }));
