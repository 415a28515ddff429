// Tests the validator with the real state, codecs and jobs. The jobs run on this thread, and the test decides
// when the log delivers its records.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { buildBatch, type NewRecord, openBatch } from '@moldau/protocol/records';
import type { PartRules, SchemaRules, SchemaVerdict } from '@moldau/protocol/records/schema-validator';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { JobLimitError, WorkerBusyError } from '@moldau/schemas/analyzer/guarded-worker';
import { createInThreadAnalyzer } from '@moldau/schemas/analyzer/in-thread-analyzer';
import { type SchemaId, writeFrame, writePrefix } from '@moldau/schemas/client/wire-format';
import type { LogRecord } from '../log/schema-log.ts';
import { RegistryState } from '../state/registry-state.ts';
import { MAX_BATCH_CPU_MS, QUARANTINE_MS } from './payload-checker.ts';
import { MAX_PAYLOAD_BYTES, PayloadJobs, SLICE_MS } from './payload-jobs.ts';
import { RegistryValidator, TIMEOUT_MS } from './registry-validator.ts';
import { READ_PAUSE_MS, SYNC_TIMEOUT_MS } from './schema-replica.ts';
import { MAX_LISTED_RECORDS } from './violations.ts';

const GUID = '11111111-2222-3333-4444-555555555555';
const AVRO = { schema: '{"type":"record","name":"shop.Order","fields":[{"name":"item","type":"string"}]}' };
const PROTOBUF = {
  schemaType: 'PROTOBUF',
  schema:
    'syntax = "proto3"; package shop; message A { string item = 1; } message B { message C { int32 n = 1; } }',
};
const JSON_SCHEMA = { schemaType: 'JSON', schema: '{"title":"Order","type":"object","required":["item"]}' };

/** An Avro order whose item is "a". */
const ORDER = [2, 97];
const framed = (id: SchemaId, body: readonly number[] | string = ORDER): Uint8Array =>
  writeFrame(id, typeof body === 'string' ? Buffer.from(body) : Uint8Array.from(body));

type Input = Uint8Array | null | Omit<NewRecord, 'timestamp'>;

class Fixture {
  readonly scheduler = SimulatedScheduler.fromSeed(1);
  readonly clock = this.scheduler.clock;
  readonly topic: LogRecord[] = [];
  reads = 0;
  /** Runs before each read of the topic, and before each job. */
  beforeRead = async (): Promise<void> => {};
  beforeJob = async (): Promise<void> => {};
  invalidate = (): void => {};
  /** The time that passes whenever a job reads its clock. */
  tickMs = 0;
  /** The thread of each job. The last thread is the quarantine. */
  readonly jobThreads: number[] = [];
  #threads = 0;
  readonly #validator = new RegistryValidator({
    clock: this.clock,
    analyzer: createInThreadAnalyzer(),
    threads: 2,
    createWorker: () => {
      const thread = this.#threads++;
      let nowMs = 0;
      const jobs = new PayloadJobs({ cpuMs: () => nowMs, monotonicMs: () => (nowMs += this.tickMs) });
      return {
        run: async (job) => {
          this.jobThreads.push(thread);
          await this.beforeJob();
          return jobs.run(job);
        },
        close: async () => {},
      };
    },
    openLog: async (onInvalidated) => {
      const state = new RegistryState({ warn: (fields) => assert.fail(JSON.stringify(fields)) });
      let position = 0;
      const sync = async (): Promise<void> => {
        this.reads += 1;
        const end = this.topic.length;
        await this.beforeRead();
        for (; position < end; position++) state.apply(this.topic[position]!, position);
      };
      await sync();
      this.invalidate = onInvalidated;
      return { state, log: { sync, close: async () => {} } };
    },
  });

  register(subject: string, id: number, fields: object = AVRO): void {
    this.topic.push({
      key: JSON.stringify({ keytype: 'SCHEMA', subject, version: id, magic: 1 }),
      value: JSON.stringify({ subject, version: id, id, deleted: false, ...fields }),
    });
  }

  validate(
    inputs: readonly Input[],
    value: Partial<PartRules> = {},
    rules: Partial<SchemaRules> = {},
    topic = 'orders',
  ) {
    const records = inputs.map((input) => ({
      timestamp: 0,
      ...(input === null || input instanceof Uint8Array ? { value: input } : input),
    }));
    const bytes = buildBatch({ records });
    return this.#validator.validate({
      topic,
      rules: {
        key: undefined,
        value: { strategy: 'topic', id: 'reject', payload: 'off', ...value },
        context: '.',
        ...rules,
      },
      bytes,
      owner: this,
      scan(visit) {
        for (const record = openBatch(bytes); record.next();) visit(record);
        return true;
      },
    });
  }

  /** Returns the reason for each invalid record, or the cause if validation is unavailable. */
  async check(...args: Parameters<Fixture['validate']>): Promise<string[]> {
    return summarize(await this.validate(...args));
  }

  wait(ms: number): Promise<void> {
    return new Promise((resolve) => this.clock.setTimer(ms, resolve));
  }
}

function summarize({ violations, unavailable }: SchemaVerdict): string[] {
  if (unavailable !== undefined) return [`${unavailable.level} unavailable: ${unavailable.cause}`];
  return violations
    .flatMap(({ part, reason, records }) => records.map(({ index }) => `${index} ${part} ${reason}`))
    .sort();
}

const test = (name: string, body: (fixture: Fixture) => Promise<void>): void =>
  void it(name, () => {
    const fixture = new Fixture();
    fixture.register('orders-value', 1, { ...AVRO, guid: GUID });
    return fixture.scheduler.run(body(fixture));
  });

describe('id validation', () => {
  test('reports the reason for each invalid value, and lets tombstones pass', async (f) => {
    f.register('other-value', 2, JSON_SCHEMA);
    f.register('orders-value', 3, { schema: '"string"', deleted: true });
    const values = [framed(1), null, Buffer.from('text'), new Uint8Array(0), framed(9), framed(2), framed(3)];
    assert.deepEqual(await f.check([...values, framed(3), framed(1), framed(1).subarray(0, 4)]), [
      '2 value missing_id',
      '3 value missing_id',
      '4 value unknown_id',
      '5 value wrong_subject',
      '6 value deleted_version',
      '7 value deleted_version',
      '9 value missing_id',
    ]);
  });

  test('checks keys against their own subject, and lets null keys pass', async (f) => {
    f.register('orders-key', 2, { schema: '"string"' });
    const key = { strategy: 'topic', id: 'reject', payload: 'reject' } as const;
    const records = [framed(2), null, framed(2, [9])].map((bytes) => ({ key: bytes, value: framed(1) }));
    assert.deepEqual(await f.check([{ key: framed(1), value: framed(1) }], {}, { key }), [
      '0 key wrong_subject',
    ]);
    assert.deepEqual(await f.check(records, { payload: 'reject' }, { key }), ['2 key invalid_payload']);
  });

  test('prefers the last schema id header to the prefix', async (f) => {
    const withHeaders = (value: Uint8Array, ...ids: (Uint8Array | null)[]): Input => ({
      value,
      headers: ids.map((id) => ({ key: '__value_schema_id', value: id })),
    });
    const order = Uint8Array.from(ORDER);
    const valid = [withHeaders(order, writePrefix(9), writePrefix(GUID)), withHeaders(order, writePrefix(1))];
    assert.deepEqual(
      await f.check([...valid, framed(GUID), withHeaders(framed(1), null)], { payload: 'reject' }),
      [],
    );
    const invalid = [
      withHeaders(framed(1), writePrefix(GUID.replace('1', '9'))),
      withHeaders(framed(1), order),
    ];
    assert.deepEqual(await f.check([framed(1), ...invalid]), ['1 value unknown_id', '2 value missing_id']);
  });

  test('rejects a schema id header that contains data, or lacks the Protobuf message indexes', async (f) => {
    f.register('orders-value', 2, PROTOBUF);
    const split = (header: Uint8Array, value: readonly number[]): Input => ({
      value: Uint8Array.from(value),
      headers: [{ key: '__value_schema_id', value: header }],
    });
    // The second header ends with the start of an unknown field, which would cover the invalid value.
    const protobuf = [split(framed(2, [0]), []), split(framed(2, [0, 122, 2]), [255, 255])];
    const avro = [split(framed(1, []), ORDER), split(framed(1, [2]), [97])];
    const withoutIndexes = [framed(2, [0]), split(framed(2, []), [0])];
    assert.deepEqual(await f.check([...protobuf, ...avro, ...withoutIndexes], { payload: 'reject' }), [
      '1 value missing_id',
      '3 value missing_id',
      '5 value missing_id',
    ]);
  });

  test("does not reveal the record name of another topic's schema with the strategy record", async (f) => {
    const { violations } = await f.validate([framed(1)], { strategy: 'record' }, {}, 'mine');
    assert.doesNotMatch(violations[0]!.records[0]!.message, /Order/);
  });

  for (const [strategy, prefix] of [
    ['record', ''],
    ['topic-record', 'orders-'],
  ] as const)
    test(`derives the subject from the record name or message indexes with the strategy ${strategy}`, async (f) => {
      f.register(`${prefix}shop.Order`, 2);
      f.register(`${prefix}Order`, 3, JSON_SCHEMA);
      f.register(`${prefix}shop.B.C`, 4, PROTOBUF);
      f.register(`${prefix}string`, 5, { schema: '"string"' });
      const [a, b, c, none] = [[0], [2, 2], [4, 2, 0], [2, 18]].map((indexes) => framed(4, indexes));
      assert.deepEqual(
        await f.check([framed(2), framed(3), c!, a!, b!, none!, framed(4, [4]), framed(5)], { strategy }),
        [
          '3 value wrong_subject',
          '4 value wrong_subject',
          '5 value wrong_subject',
          '6 value missing_id',
          '7 value wrong_subject',
        ],
      );
    });

  test("does not reveal the record name of another topic's schema", async (f) => {
    const { violations } = await f.validate([framed(1)], { strategy: 'topic-record' }, {}, 'mine');
    assert.match(violations[0]!.records[0]!.message, /any subject "mine-\*"/);
  });

  test("looks up ids and GUIDs only in the topic's context, and follows an alias", async (f) => {
    f.register(':.eu:orders-value', 2);
    f.topic.push({
      key: '{"keytype":"CONFIG","subject":"copy-value","magic":0}',
      value: '{"alias":"orders-value"}',
    });
    const values = [framed(1), framed(2), framed(GUID)];
    assert.deepEqual(await f.check(values, {}, { context: '.eu' }), [
      '0 value unknown_id',
      '2 value unknown_id',
    ]);
    assert.deepEqual(await f.check(values, {}, {}, 'copy'), ['1 value unknown_id']);
  });

  test('counts all invalid records, but lists a limited number', async (f) => {
    const { violations } = await f.validate(Array.from({ length: 1500 }, (_, index) => framed(index + 2)));
    assert.deepEqual([violations[0]!.count, violations[0]!.records.length], [1500, MAX_LISTED_RECORDS]);
  });
});

describe('the replica of the registry', () => {
  test('accepts a schema that was registered while an earlier read was running', async (f) => {
    await f.check([framed(1)]);
    f.beforeRead = () => f.wait(100);
    const earlier = f.check([framed(2)]);
    await f.wait(50);
    f.register('orders-value', 2, JSON_SCHEMA);
    assert.deepEqual([await f.check([framed(2)]), await earlier], [[], ['0 value unknown_id']]);
  });

  test('shares reads among batches with unknown ids, and pauses between reads', async (f) => {
    const checks: Promise<unknown>[] = [];
    for (let ms = 0; ms < 10 * READ_PAUSE_MS; ms++, await f.wait(1)) checks.push(f.check([framed(ms + 2)]));
    await Promise.all(checks);
    assert.ok(f.reads <= 11, `${f.reads} reads`);
  });

  test('is unavailable only for unknown ids while the topic cannot be read, and waits once', async (f) => {
    await f.check([framed(1)]);
    f.register('orders-value', 2, JSON_SCHEMA);
    f.beforeRead = () => f.wait(2 * SYNC_TIMEOUT_MS);
    const unavailable = ['id unavailable: the schemas topic could not be read within 5000 ms'];
    assert.deepEqual(await f.check([framed(2)]), unavailable);
    const failedMs = f.clock.monotonic();
    assert.deepEqual([await f.check([framed(2)]), f.clock.monotonic()], [unavailable, failedMs]);
    assert.deepEqual(f.validate([framed(1)]), { violations: [] });
    f.beforeRead = async () => {};
    await f.wait(2 * SYNC_TIMEOUT_MS);
    assert.deepEqual(await f.check([framed(2), framed(3)]), ['1 value unknown_id']);
  });

  test('retries a failed first read, and starts over when the topic is replaced', async (f) => {
    f.beforeRead = () => Promise.reject(new Error('no leader'));
    assert.deepEqual(await f.check([framed(1)]), ['id unavailable: no leader']);
    f.beforeRead = async () => {};
    await f.check([framed(1)]);
    await f.wait(2 * READ_PAUSE_MS);
    assert.deepEqual(await f.check([framed(1)]), []);
    f.topic.length = 0;
    f.invalidate();
    assert.deepEqual(await f.check([framed(1)]), ['0 value unknown_id']);
  });
});

describe('plain JSON', () => {
  const plain = { payload: 'reject', isPlainJson: true } as const;
  const [order, empty] = [Buffer.from('{"item":1}'), Buffer.from('{}')];

  test('must match the latest version, even one that was just registered', async (f) => {
    assert.deepEqual(await f.check([framed(1), order], plain), ['1 value missing_id']);
    f.register('orders-value', 2, JSON_SCHEMA);
    assert.deepEqual(
      await f.check([order, null, empty, Buffer.alloc(0), framed(2, '{"item":1}')], plain),
      [2, 3, 4].map((index) => `${index} value invalid_payload`),
    );
    f.register('orders-value', 3, { ...JSON_SCHEMA, schema: '{"type":"object"}' });
    assert.deepEqual(await f.check([empty], plain), []);
  });

  test('is rejected if the topic has no schema', async (f) => {
    const { violations } = await f.validate([order], plain, {}, 'other');
    assert.match(violations[0]!.records[0]!.message, /has no schema/);
  });
});

describe('payload validation', () => {
  const decode = { payload: 'reject' } as const;

  test('rejects missing and trailing bytes in each format', async (f) => {
    f.register('orders-value', 2, PROTOBUF);
    f.register('orders-value', 3, JSON_SCHEMA);
    for (const valid of [framed(1), framed(2, [0, 10, 1, 97]), framed(3, '{"item":1}')]) {
      const trailing = [[0], [0, 0], [255]].map((bytes) => Buffer.concat([valid, Uint8Array.from(bytes)]));
      assert.deepEqual(
        await f.check([valid, valid.subarray(0, -1), ...trailing, null], decode),
        [1, 2, 3, 4].map((index) => `${index} value invalid_payload`),
      );
    }
    const { violations } = await f.validate([framed(3, '{}')], decode);
    assert.match(violations[0]!.records[0]!.message, /^The value does not match schema id 3\..*item/);
  });

  test('resolves references, and reports a schema that is unusable or a value that is too large', async (f) => {
    const references = [{ name: 'shop.Order', subject: 'orders-value', version: 1 }];
    f.register('orders-value', 2, { schema: '["null","shop.Order"]', references });
    f.register('orders-value', 3, { schema: '"shop.Order"', references: [{ ...references[0], version: 9 }] });
    f.register('orders-value', 4, { schema: '{"type":"nonsense"}' });
    const huge = writeFrame(1, new Uint8Array(MAX_PAYLOAD_BYTES + 1));
    assert.deepEqual(await f.check([framed(2, [2, ...ORDER]), framed(3), framed(4), huge], decode), [
      '1 value unusable_schema',
      '2 value unusable_schema',
      '3 value limit_exceeded',
    ]);
  });

  test('decodes only the values whose id is valid, and nothing if the batch is rejected anyway', async (f) => {
    const values = [Buffer.from('text'), framed(9, []), framed(1, [])];
    assert.deepEqual(await f.check(values, decode), ['0 value missing_id', '1 value unknown_id']);
    assert.equal((await f.check(values, { ...decode, id: 'log' }))[2], '2 value invalid_payload');
  });

  test('uses the new schema when an id is assigned again', async (f) => {
    assert.deepEqual(await f.check([framed(1)], decode), []);
    f.register('orders-value', 1, JSON_SCHEMA);
    await f.check([framed(9)]);
    assert.deepEqual(await f.check([framed(1)], decode), ['0 value invalid_payload']);
  });

  test('checks each key and value once when a batch takes several time slices', async (f) => {
    f.register('orders-key', 1, { ...AVRO, guid: GUID });
    f.tickMs = SLICE_MS / 4;
    const records = Array.from({ length: 9 }, () => ({ key: framed(1, []), value: framed(1, []) }));
    assert.deepEqual(
      await f.check(records, decode, { key: { strategy: 'topic', id: 'reject', ...decode } }),
      records.flatMap((_, index) => [`${index} key invalid_payload`, `${index} value invalid_payload`]),
    );
    assert.ok(f.jobThreads.length > 3);
  });

  test('rejects the unchecked values if a key that is only logged exceeds a limit', async (f) => {
    f.register('orders-key', 2, { schema: '"string"' });
    f.beforeJob = () => Promise.reject(new JobLimitError('1000 ms of CPU time'));
    const key = { strategy: 'topic', id: 'reject', payload: 'log' } as const;
    const records = [{ key: framed(2), value: framed(1, [9]) }];
    assert.deepEqual(await f.check(records, decode, { key }), ['0 value limit_exceeded']);
  });

  test('stops at the CPU limit of a batch', async (f) => {
    f.tickMs = SLICE_MS;
    const values = Array.from({ length: MAX_BATCH_CPU_MS / SLICE_MS }, () => framed(1));
    assert.match((await f.check(values, decode)).join(), /^\d+ value limit_exceeded$/);
  });

  test('moves a topic to the quarantine thread for a while after a record exceeds a limit', async (f) => {
    f.beforeJob = () => Promise.reject(new JobLimitError('1000 ms of CPU time'));
    assert.deepEqual(await f.check([framed(1)], decode), ['0 value limit_exceeded']);
    f.beforeJob = async () => {};
    f.register('other-value', 1, { ...AVRO, guid: GUID });
    const threadOf = (topic: string) =>
      f.check([framed(1)], decode, {}, topic).then(() => f.jobThreads.at(-1));
    assert.deepEqual([await threadOf('orders'), await threadOf('other')], [2, 0]);
    await f.wait(QUARANTINE_MS);
    assert.equal(await threadOf('orders'), 0);
  });

  test('is unavailable if the threads are overloaded or take too long', async (f) => {
    f.beforeJob = () => Promise.reject(new WorkerBusyError('too many jobs are waiting'));
    assert.deepEqual(await f.check([framed(1)], decode), ['payload unavailable: too many jobs are waiting']);
    f.beforeJob = () => f.wait(2 * TIMEOUT_MS);
    assert.match((await f.check([framed(1)], decode)).join(), /^payload unavailable: .* within 25000 ms/);
  });
});
