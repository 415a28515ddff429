// The sinks and the stream application that are killed while they work. Each copies numbered events from a
// topic of its own to a destination.
//
//   step       events    the destination                     the group's offsets
//   write      0-9       has them after the clean stop       are current
//   writeLast  10-19     has them                            lag, if it is a sink
//   interrupt  20-29     has some, and a backup may lack them
//   check      30-31
//
// Invariant: apart from the archive, the checks read without Moldau's code: with kcat, psql or node:fs.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { globSync, readFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { hours, json, seconds, string, topic } from '@moldau/client';
import { streams } from '@moldau/streams';
import { readArchive } from '../../../../harness/archives/read-archive.ts';
import { debianCommand } from '../../../../harness/missing-tool.ts';
import { runCommand } from '../../../../harness/run-command.ts';
import { until } from '../deployment.ts';
import { dumpDatabase, restoreDatabase } from './fixture-archive.ts';
import type { FixtureBroker } from './fixture-broker.ts';
import { callConnect } from './fixture-requests.ts';
import type { Storage, StoredState } from './state-steps.ts';

type Step = 'write' | 'writeLast' | 'interrupt' | 'check';
type ReadIds = () => number[] | Promise<number[]>;

const EVENTS: Readonly<Record<Step, readonly number[]>> = {
  write: range(0, 10),
  writeLast: range(10, 20),
  interrupt: range(20, 30),
  check: range(30, 32),
};
const PARTITIONS = 2;
/** Only the destination's own position can then prevent duplicates. */
const RARE_COMMITS = { 'offset.flush.interval.ms': String(hours(1)) };
/** A stored sink connects to its former database. On 127.0.0.1, that port can belong to another test. */
const FORMER_HOST = '127.0.0.95';
const DUMP_FILE = 'sink.sql';

export const KILLED_EXPORT: StoredState = killedSink('exported', {
  configure: () => ({
    'connector.class': 'files',
    directory: 'killed-export',
    'flush.size': '2',
    'rotate.interval.ms': '1000',
  }),
  read: ({ files }) =>
    globSync('killed-export/exported/**/*.jsonl', { cwd: files }).flatMap((file) =>
      parseLines(readFileSync(join(files, file), 'utf8')),
    ),
});

export const KILLED_ARCHIVE: StoredState = killedSink('kept', {
  configure: () => ({
    'connector.class': 'archive',
    'commit.interval.ms': '1000',
    // The metadata would otherwise have a path of this machine.
    'table.location': 'hdfs://nameservice/archive',
  }),
  async read({ files }) {
    const rows = await readArchive(join(files, 'archive'), 'kept');
    return rows.flatMap(({ record }) => parseLines(Buffer.from(record.value!).toString()));
  },
});

/** The table has no key, so a repeated event would be a second row. */
export const KILLED_POSTGRES_SINK: StoredState = {
  ...killedSink('inserted', {
    async configure(broker) {
      const url = new URL(await broker.deployment.createDatabase(sinkDatabase(broker)));
      url.host = await forwardFromFormerHost(Number(url.port));
      return { 'connector.class': 'postgres', 'connection.url': url.href, 'auto.create': 'true' };
    },
    async reconnect(broker) {
      const url = await broker.deployment.createDatabase(sinkDatabase(broker));
      await restoreDatabase(url, join(broker.external, DUMP_FILE));
      return { 'connection.url': url };
    },
    async read(broker) {
      const sql = (text: string) => broker.deployment.sql(text, sinkUrl(broker));
      if ((await sql(`select to_regclass('public.inserted')`)) === '') return [];
      return parseLines(await sql('select to_json(row) from public.inserted row'));
    },
  }),
  save: (broker) => dumpDatabase(sinkUrl(broker), join(broker.external, DUMP_FILE)),
};

export const KILLED_STREAM_APPLICATION: StoredState = {
  async write(broker) {
    for (const name of ['streamed', 'streamed-copies']) await createTopic(broker, name);
    await sendEvents(broker, 'streamed', 'write');
    const { app, readStore } = await startApplication(broker);
    await waitForEvents('streamed', EVENTS.write, readStore);
    await app.close();
  },
  async writeLast(broker) {
    await sendEvents(broker, 'streamed', 'writeLast');
    const { readStore } = await startApplication(broker);
    await waitForEvents('streamed', EVENTS.writeLast, readStore);
    await waitForEvents('streamed', EVENTS.writeLast, () => readTopic(broker, 'streamed-copies'));
  },
  interrupt: (broker) => sendEvents(broker, 'streamed', 'interrupt'),
  async check(broker, storage) {
    const { app, readStore } = await startApplication(broker);
    await using _ = app;
    const readCopies = () => readTopic(broker, 'streamed-copies');
    await checkEvents(broker, storage, 'streamed', readStore, readCopies);
  },
};

interface Sink {
  /** Prepares the destination, and returns the connector's config. */
  configure(broker: FixtureBroker): object | Promise<object>;
  /** Restores a destination that is no file, and resolves to the configs that have its new address. */
  reconnect?(broker: FixtureBroker): Promise<object>;
  /** Returns the id of each event in the destination. */
  read(broker: FixtureBroker): ReturnType<ReadIds>;
}

/** @param name the name of the connector and of its topic */
function killedSink(name: string, sink: Sink): StoredState {
  return {
    async write(broker) {
      await createTopic(broker, name);
      await sendEvents(broker, name, 'write');
      const config = { topics: name, ...RARE_COMMITS, ...(await sink.configure(broker)) };
      await callConnect(broker, 'PUT', `/${name}/config`, config);
      await waitForEvents(name, EVENTS.write, () => sink.read(broker));
    },
    async writeLast(broker) {
      await sendEvents(broker, name, 'writeLast');
      await waitForEvents(name, EVENTS.writeLast, () => sink.read(broker));
    },
    interrupt: (broker) => sendEvents(broker, name, 'interrupt'),
    async check(broker, storage) {
      const changes = await sink.reconnect?.(broker);
      if (changes !== undefined) await callConnect(broker, 'PATCH', `/${name}/config`, changes);
      await checkEvents(broker, storage, name, () => sink.read(broker));
    },
  };
}

/** Sends new events. Checks that the topic and each destination then have each acknowledged event once. */
async function checkEvents(
  broker: FixtureBroker,
  storage: Storage,
  name: string,
  ...destinations: readonly ReadIds[]
): Promise<void> {
  await sendEvents(broker, name, 'check');
  const inTopic = await readTopic(broker, name);
  const lost = storage === 'backup' ? EVENTS.interrupt.filter((id) => !inTopic.includes(id)) : [];
  const acknowledged = Object.values(EVENTS).flat();
  const expected = acknowledged.filter((id) => !lost.includes(id));
  assert.deepEqual(sort(inTopic), expected, `The topic ${name} has ${sort(inTopic).join()}.`);
  for (const read of destinations) {
    // Each partition has a new event, and a repeated event would precede it.
    await waitForEvents(name, EVENTS.check, read);
    const ids = sort(await read());
    // A destination may keep an event that a restore has lost.
    const allowed = acknowledged.filter((id) => !lost.includes(id) || ids.includes(id));
    assert.deepEqual(ids, allowed, `The destination of ${name} has ${ids.join()}.`);
  }
}

async function createTopic({ kafka }: FixtureBroker, name: string): Promise<void> {
  await kafka.admin.topics.create({ topic: name, partitions: PARTITIONS });
}

async function sendEvents({ kafka }: FixtureBroker, name: string, step: Step): Promise<void> {
  await using producer = kafka.producer();
  const toRecord = (id: number) => ({ partition: id % PARTITIONS, key: `k${id}`, value: `{"id":${id}}` });
  await producer.sendMany(name, EVENTS[step].map(toRecord));
}

async function waitForEvents(name: string, ids: readonly number[], read: ReadIds): Promise<void> {
  await until(`the destination of ${name} has the events ${ids.join()}`, async () =>
    new Set(await read()).isSupersetOf(new Set(ids)),
  );
}

/** Reads the committed events. */
async function readTopic({ address }: FixtureBroker, name: string): Promise<number[]> {
  const args = ['-Ceq', '-b', address, '-t', name, '-X', 'fetch.wait.max.ms=10'];
  return parseLines(await runCommand(await debianCommand('kcat'), args, { awaitsData: true }));
}

/** The application copies each event to a topic, and adds it to a store after a repartition. */
async function startApplication({ kafka, files }: FixtureBroker) {
  const format = { key: string(), value: json<{ id: number }>() };
  const stateDirectory = join(files, 'streams', 'killed');
  const app = streams(kafka, { id: 'killed', stateDirectory, sessionTimeout: seconds(10) });
  const events = app.stream(topic('streamed', format));
  events.to(topic('streamed-copies', format));
  const store = events
    .groupBy(({ id }) => `parity-${id % PARTITIONS}`)
    .aggregate({ name: 'ids', initial: (): number[] => [], add: (ids, { id }) => [...ids, id] });
  await app.start();
  const readStore = async () => [
    ...((await store.get('parity-0')) ?? []),
    ...((await store.get('parity-1')) ?? []),
  ];
  return { app, readStore };
}

/** Forwards connections to a local port until this process exits. Resolves to the address. */
async function forwardFromFormerHost(port: number): Promise<string> {
  const server = createServer((socket) => pipeline(socket, connect(port, '127.0.0.1'), socket, () => {}));
  await once(server.listen(0, FORMER_HOST).unref(), 'listening');
  return `${FORMER_HOST}:${(server.address() as AddressInfo).port}`;
}

function sinkDatabase({ deployment }: FixtureBroker): string {
  return `${deployment.database}_sink`;
}

function sinkUrl(broker: FixtureBroker): string {
  return broker.deployment.databaseUrl(sinkDatabase(broker));
}

function parseLines(text: string): number[] {
  const lines = text.split('\n').filter((line) => line !== '');
  return lines.map((line) => (JSON.parse(line) as { id: number }).id);
}

function range(start: number, end: number): number[] {
  return Array.from({ length: end - start }, (_, index) => start + index);
}

function sort(ids: readonly number[]): number[] {
  return ids.toSorted((a, b) => a - b);
}
