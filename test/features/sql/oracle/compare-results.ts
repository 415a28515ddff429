// Writes the same generated rows to topics and to PostgreSQL, and compares the results of the same queries.
//
// Invariant: PostgreSQL's rows come from the generator and the producer's offsets, and not from a consumer.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { connect, type Kafka } from '@moldau/client';
import { SeededRandom } from '@moldau/runtime/simulated';
import { eventually } from '@moldau/runtime/test-support';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { query } from '@moldau/sql/test-support/query';
import { installKafka } from '../../../compatibility/interop/java/tools.ts';
import { startMoldau } from '../../../harness/broker-under-test.ts';
import { installPythonEnvironment, root } from '../../../harness/install-cache.ts';
import { KafkaProcess } from '../../../harness/kafka-process.ts';
import { PostgresServer } from '../../../harness/postgres-server.ts';
import { runCommand } from '../../../harness/run-command.ts';
import { DEFAULT_TIMEOUT_MS } from '../../../harness/wait.ts';
import { RegistryProcess } from '../../registry/registry-process.ts';
import type { Part, PartContext } from '../part.ts';
import { generateWrites, PARTITIONS, type Write } from './generated-orders.ts';
import { generateBoundedQueries, type Position, QUERIES } from './generated-queries.ts';
import { ReferenceDatabase, TIME_ZONE } from './reference-database.ts';

const TOPICS = ['json', 'avro', 'protobuf', 'json_schema'].map((format) => `orders_${format}`);
const REQUIREMENTS = join(root, 'test/features/registry/clients/python/requirements.txt');

export const ON_MOLDAU: Part = {
  async run(context) {
    const broker = await startMoldau(['--brokers', '3']);
    await using _ = { [Symbol.asyncDispose]: async () => void (await broker.stop()) };
    await compareOn(broker.bootstrap, context);
  },
};

export const ON_KAFKA: Part = {
  async run(context) {
    const broker = await KafkaProcess.start(await installKafka(), context.directory);
    await using _ = { [Symbol.asyncDispose]: () => broker.stop('SIGKILL') };
    await compareOn(broker.bootstrap, context);
  },
};

async function compareOn(brokers: string, { seed, short, test }: PartContext): Promise<void> {
  await using postgres = await PostgresServer.start();
  await using client = await postgres.connect();
  await using server = await new RegistryProcess(['-b', brokers]).start();
  await using kafka = connect({ brokers: brokers.split(',') });
  const registry = new RegistryClient({ url: server.url });
  const database = new ReferenceDatabase(client);
  const random = new SeededRandom(seed);
  const write = async (topic: string, writes: readonly Write[]): Promise<readonly Position[]> => {
    const rows = toVisibleRows(writes, await produce({ brokers, registry: server.url, topic, writes }));
    await database.insert(topic, rows);
    return rows;
  };
  const compare = async (sql: string, noticeKinds: readonly string[] = []): Promise<string> => {
    const { rows, notices, scannedOffsets } = await query(kafka, sql, {
      registry,
      timeZone: TIME_ZONE,
      hasFileAccess: true,
    });
    assert.deepEqual(
      notices.map(({ kind }) => kind),
      noticeKinds,
      JSON.stringify(notices),
    );
    await database.assertSameRows(sql, rows);
    return `${rows.length} rows from ${scannedOffsets} offsets`;
  };

  await database.createTables(TOPICS);
  const positions: (readonly Position[])[] = [];
  for (const name of TOPICS) {
    await kafka.admin.topics.create({
      topic: name,
      partitions: PARTITIONS,
      configs: { 'retention.ms': '-1' },
    });
    positions.push(await write(name, generateWrites(random, short ? 24 : 120)));
    await waitForMarkers(kafka, name);
  }

  for (const [at, topic] of TOPICS.entries()) {
    const queries = Object.entries({ ...QUERIES, ...generateBoundedQueries(random, positions[at]!) });
    for (const [index, [name, sql]] of queries.entries()) {
      // The short form compares all values in each format, and runs each other query in one format.
      if (short && index > 0 && (index + seed) % TOPICS.length !== at) continue;
      await test(`${topic}: ${name}`, () =>
        compare(sql.replaceAll('$T', topic).replaceAll('$U', TOPICS.at(at - 1)!)));
    }
  }

  await test('an open transaction hides its records and the later ones, with a notice', async () => {
    const topic = TOPICS[seed % TOPICS.length]!;
    const open = generateWrites(random, 1)[0]!;
    const records = open.records.filter(({ partition }) => partition === open.records[0]!.partition);
    await write(topic, [
      { ...open, records, transaction: 'open' },
      { ...open, transaction: 'none' },
    ]);
    for (const sql of [QUERIES['all values'], QUERIES['all latest values']])
      await compare(sql.replace('$T', topic), ['missing-records']);
  });
}

/** Returns the offsets of the records of each write. */
async function produce(job: object): Promise<number[][]> {
  const python = await installPythonEnvironment('registry-python', REQUIREMENTS);
  const options = { input: JSON.stringify(job), deadlineMs: 600_000 };
  return JSON.parse(
    await runCommand(python, [join(import.meta.dirname, 'produce.py')], options),
  ) as number[][];
}

function toVisibleRows(writes: readonly Write[], offsets: readonly number[][]): Position[] {
  const unstable = new Set<number>();
  return writes.flatMap(({ transaction, records }, write) =>
    records.flatMap(({ key, partition, timeMs, headers, value }, at) => {
      if (transaction === 'open') unstable.add(partition);
      if (transaction === 'aborted' || unstable.has(partition)) return [];
      const position = {
        _partition: partition,
        _offset: offsets[write]![at]!,
        _time: new Date(timeMs).toISOString(),
      };
      return { ...value, ...position, _key: key, _headers: headers };
    }),
  );
}

/** A broker acknowledges the end of a transaction before it writes the markers. */
async function waitForMarkers({ admin }: Kafka, topic: string): Promise<void> {
  const partitions = Array.from({ length: PARTITIONS }, (_, partition) => ({
    topic,
    partition,
    at: 'latest' as const,
  }));
  const listEnds = async (isolation: 'read_committed' | 'read_uncommitted'): Promise<number[]> =>
    (await admin.offsets.list(partitions, { isolation })).orThrow().map(({ offset }) => offset);
  await eventually(
    async () => assert.deepEqual(await listEnds('read_committed'), await listEnds('read_uncommitted')),
    {
      timeoutMs: DEFAULT_TIMEOUT_MS,
    },
  );
}
