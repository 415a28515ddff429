// Tier: ci, because it runs the CLI twice for each writer.
//
// The contract between every writer of dead letters and every redrive: a redrive stores exactly the record
// that failed, or nothing. All components are real, and each fails every record of its input.

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { bytes, deadLetter, type Kafka, nullable, topic } from '@moldau/client';
import { defineSink, RecordError, startConnectors } from '@moldau/connect';
import { findOrigin, type RecordContent } from '@moldau/protocol/records/dead-letter';
import { redriveDeadJobs } from '@moldau/scheduler/admin';
import { streams } from '@moldau/streams';
import { CLI } from '../harness/serve-command.ts';
import { startTestConsole, type TestConsole } from '../../packages/apps/console/test-support/test-console.ts';
import { runCommand } from '../harness/run-command.ts';

const INPUT = 'orders';
const GROUP = 'billing';
const LETTERS = `dlq.${GROUP}`;
const MAX_LETTER_BYTES = 20_000;
const FAILING = { retry: { attempts: 1 }, onFailure: deadLetter(LETTERS) };

const encode = (text: string): Uint8Array => new TextEncoder().encode(text);
const keyed = (key: string, value: Uint8Array | null): RecordContent => ({
  key: encode(key),
  value,
  headers: [
    ['trace', encode('a')],
    ['trace', null],
  ],
});

const NORMAL = keyed('normal', new Uint8Array([0, 255, 254]));
const TOMBSTONE = keyed('tombstone', null);
/** It fits only without the stack trace of its error. */
const LARGE = keyed('large', new Uint8Array(MAX_LETTER_BYTES - 700));
const OVERSIZED = keyed('oversized', new Uint8Array(5 * MAX_LETTER_BYTES));

const fail = (): never => {
  throw Object.assign(new RecordError('declined'), { stack: 'at a long stack\n'.repeat(100) });
};

interface Writer {
  readonly isShareGroup: boolean;
  /** Starts the component. It stops when `running` is disposed. */
  start(kafka: Kafka, running: AsyncDisposableStack): Promise<void> | void;
}

const WRITERS: Readonly<Record<string, Writer>> = {
  'a consumer': {
    isShareGroup: false,
    start(kafka, running) {
      const consumer = kafka.consumer({ group: GROUP, topics: [INPUT], from: 'earliest' });
      void running.use(consumer).run({ ...FAILING, handler: fail });
    },
  },
  'exactlyOnce()': {
    isShareGroup: false,
    start(kafka, running) {
      const consumer = kafka.consumer({ group: GROUP, topics: [INPUT], from: 'earliest' });
      void kafka.exactlyOnce(running.use(consumer), { ...FAILING, transactionalId: GROUP, handler: fail });
    },
  },
  'a worker': {
    isShareGroup: true,
    start(kafka, running) {
      const worker = kafka.shareConsumer({ group: GROUP, topics: [INPUT] });
      void running.use(worker).run({ retry: FAILING.retry, handler: fail });
    },
  },
  'the broker': {
    isShareGroup: true,
    async start(kafka, running) {
      const set = {
        'errors.deadletterqueue.topic.name': LETTERS,
        'errors.deadletterqueue.copy.record.enable': 'true',
      };
      await kafka.admin.configs.alter({ type: 'group', name: GROUP, set });
      const consumer = kafka.shareConsumer({ group: GROUP, topics: [INPUT], acknowledge: 'explicit' });
      void (async () => {
        for await (const job of running.use(consumer)) job.reject();
      })();
    },
  },
  'a stream application': {
    isShareGroup: false,
    async start(kafka, running) {
      const stateDirectory = mkdtempSync(join(tmpdir(), 'moldau-dead-letters-'));
      running.defer(() => rmSync(stateDirectory, { recursive: true }));
      const app = streams(kafka, { id: GROUP, stateDirectory, onFailure: FAILING.onFailure });
      const serdes = { key: bytes(), value: nullable(bytes()) };
      app.stream(topic(INPUT, serdes)).filter(fail).to(topic('unused', serdes));
      await running.use(app).start();
    },
  },
  'a connector': {
    isShareGroup: false,
    async start(kafka, running) {
      const open = () => ({ write: async () => fail() });
      const plugins = [defineSink({ name: 'failing', doc: 'rejects every record', configDef: {}, open })];
      const config = {
        'connector.class': 'failing',
        topics: INPUT,
        'key.converter': 'bytes',
        'value.converter': 'bytes',
        'errors.tolerance': 'all',
        'errors.deadletterqueue.topic.name': LETTERS,
      };
      running.use(await startConnectors({ kafka, plugins, connectors: { [GROUP]: config } }));
    },
  },
};

/** Returns `count` committed records, from the offset `from` on. */
async function read(kafka: Kafka, name: string, from: number, count: number) {
  const records: { offset: number; content: RecordContent }[] = [];
  const copy = (part: Uint8Array | null) => part && new Uint8Array(part);
  await using consumer = kafka.consumer({ assign: [{ topic: name, partition: 0, offset: from }] });
  for await (const { offset, key, value, headers } of consumer) {
    const copies = Array.from(headers, ([header, content]) => [header, copy(content)] as const);
    records.push({ offset, content: { key: copy(key), value: copy(value), headers: copies } });
    if (records.length === count) break;
  }
  return records;
}

/** Returns the dead letters of the input's first records, in the order of the input. */
async function readLetters(kafka: Kafka, count: number) {
  const letters = await read(kafka, LETTERS, 0, count);
  return letters.toSorted((a, b) => findOrigin(a.content)!.offset - findOrigin(b.content)!.offset);
}

/** Asserts that `redrive` appends these records to the input, in any order, and no others. */
async function expectRedriven(
  kafka: Kafka,
  expected: readonly RecordContent[],
  redrive: () => Promise<unknown>,
) {
  const { offset: start } = await kafka.admin.offsets.list({ topic: INPUT, partition: 0, at: 'latest' });
  await redrive();
  // A transaction marker also takes an offset, so this record marks the end.
  const last = await kafka.producer().send(INPUT, { value: null });
  const stored = await read(kafka, INPUT, start, expected.length + 1);
  assert.equal(stored.pop()!.offset, last.offset);
  assert.deepEqual(new Set(stored.map(({ content }) => content)), new Set(expected));
}

async function redriveWithCli({ broker }: TestConsole): Promise<void> {
  const moldau = (args: readonly string[], input?: string) =>
    runCommand(process.execPath, [CLI, ...args, '-b', broker.brokers[0]!], { input });
  const lines = await moldau(['consume', LETTERS, '--from', 'earliest', '--exit', '-o', 'json']);
  await moldau(['produce', INPUT, '--format', 'json', '--redrive', '--skip-bad-lines'], lines);
}

for (const [name, writer] of Object.entries(WRITERS))
  test(`a dead letter of ${name} is redriven exactly, or not at all`, async () => {
    await using api = await startTestConsole({ topics: { [INPUT]: 1, unused: 1 } });
    const { kafka } = api;
    const configs = {
      'max.message.bytes': MAX_LETTER_BYTES,
      'errors.deadletterqueue.group.enable': 'true',
    };
    await kafka.admin.topics.create({ topic: LETTERS, partitions: 1, configs });
    const set = { 'share.auto.offset.reset': 'earliest' };
    await kafka.admin.configs.alter({ type: 'group', name: GROUP, set });
    const producer = kafka.producer();
    await using running = new AsyncDisposableStack();
    await writer.start(kafka, running);

    await producer.sendMany(INPUT, [NORMAL, TOMBSTONE, LARGE, OVERSIZED]);
    const first = (await readLetters(kafka, 4)).map(({ content }) => content);
    // An application has sent two dead letters back as they are, and they fail again.
    const [failedTwice, incompleteAndFailedTwice] = [first[0]!, first[3]!];
    await producer.sendMany(INPUT, [failedTwice, incompleteAndFailedTwice]);
    const letters = await readLetters(kafka, 6);
    await running.disposeAsync();

    assert.deepEqual(
      letters.map(({ content }) => findOrigin(content)).map((origin) => [origin?.consumer, origin?.offset]),
      [0, 1, 2, 3, 4, 5].map((offset) => [GROUP, offset]),
    );
    const sent = [NORMAL, TOMBSTONE, LARGE, OVERSIZED, failedTwice];
    const address = (record: RecordContent): RecordContent['headers'] => [
      ['moldau.redrive.for', new TextEncoder().encode(GROUP)],
      ['moldau.redrive.offset', new TextEncoder().encode(String(sent.indexOf(record)))],
    ];
    const addressed = (record: RecordContent): RecordContent =>
      name === 'a connector' ? { ...record, headers: [...record.headers, ...address(record)] } : record;
    const complete = [NORMAL, TOMBSTONE, LARGE, failedTwice];
    await expectRedriven(kafka, complete.map(addressed), () => redriveWithCli(api));
    // The console reads the original of an incomplete dead letter.
    await expectRedriven(kafka, [...complete, OVERSIZED].map(addressed), async () => {
      const records = letters.slice(0, 5).map(({ offset }) => ({ partition: 0, offset }));
      const { status } = await api.request('POST', `/topics/${LETTERS}/records/redrive`, {
        to: INPUT,
        records,
      });
      assert.equal(status, 200);
    });
    if (!writer.isShareGroup) return;
    await expectRedriven(kafka, complete, async () => {
      const call = { signal: new AbortController().signal, timeout: 60_000 };
      assert.deepEqual(await redriveDeadJobs(kafka, GROUP, [INPUT], call), {
        redriven: 4,
        obsolete: 0,
        kept: 2,
      });
    });
  });
