// Gives Debezium and our source the same database and the same config, and compares their events.
import assert from 'node:assert/strict';
import { cdcConnectors } from '@moldau/cdc';
import { parseJson, startConnectWorker } from '@moldau/connect';
import { brief, type CaseTable, type Fixture, type Json, type RawRecord, WITH_SCHEMAS } from '../fixture.ts';
import { debeziumConfig, startDebeziumWorker, startEmbeddedDebezium } from './debezium-programs.ts';
import { generateWorkload, type Workload } from './generated-workload.ts';

const COMMON = { 'skipped.operations': 'none' };
const VARIANTS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'default configs': {},
  'text formats and transaction metadata': {
    'decimal.handling.mode': 'string',
    'interval.handling.mode': 'string',
    'binary.handling.mode': 'base64-url-safe',
    'hstore.handling.mode': 'map',
    'time.precision.mode': 'adaptive_time_microseconds',
    'provide.transaction.metadata': 'true',
    'tombstones.on.delete': 'false',
  },
  'names for Avro and filters': {
    'schema.name.adjustment.mode': 'avro',
    'field.name.adjustment.mode': 'avro',
    'decimal.handling.mode': 'double',
    'binary.handling.mode': 'hex',
    'time.precision.mode': 'microseconds',
    'column.exclude.list': 'public\\..*\\.a-b.*',
    'table.exclude.list': 'public\\..*7',
    'extended.headers.enabled': 'false',
  },
};
const OUTBOX: Workload = {
  setup: `create table outbox (id uuid primary key, aggregatetype text not null, aggregateid text not null, type text not null, payload jsonb)`,
  changes: [
    `insert into outbox values (md5('1')::uuid, 'order', '7', 'created', '{"total": 12}'), (md5('2')::uuid, 'order', '8', 'emptied', null)`,
    "update outbox set type = 'x'; delete from outbox",
  ],
};
const ROUTER = {
  transforms: 'outbox',
  'transforms.outbox.type': 'io.debezium.transforms.outbox.EventRouter',
};

interface Event {
  readonly topic: string;
  readonly key: string;
  readonly value: string;
  readonly headers: string;
}

const GENERATED_CASES = Object.entries(VARIANTS).map(([name, config], index) => {
  const run = (f: Fixture): Promise<string> => {
    const { seed, short } = f.options;
    return compare(f, generateWorkload(seed + index, short ? 15 : 60, short ? 150 : 1500), {
      ...COMMON,
      ...config,
    });
  };
  return [`generated changes give the same events with ${name}`, run] as const;
});

export const CASES: CaseTable = {
  ...Object.fromEntries(GENERATED_CASES.slice(0, 1)),
  'the outbox router gives the same envelopes and tombstones': (f) =>
    compare(f, OUTBOX, {
      ...ROUTER,
      'transforms.outbox.route.topic.replacement': `${f.name}.\${routedByValue}`,
      'transforms.outbox.table.fields.additional.placement': 'type:envelope:kind,type:header:eventType',
      'transforms.outbox.route.tombstone.on.empty.payload': 'true',
    }),

  async "a worker takes over Debezium's slot and offsets without a snapshot"(f) {
    await f.sql('create table t (id int primary key); insert into t values (0)');
    const config = {
      ...debeziumConfig(f.postgres, f.name),
      'key.converter': WITH_SCHEMAS['key.converter'],
      'value.converter': WITH_SCHEMAS['value.converter'],
      'key.converter.schemas.enable': 'false',
      'value.converter.schemas.enable': 'false',
    };
    const debezium = await startDebeziumWorker({
      bootstrap: f.broker.brokers.join(),
      group: f.name,
      directory: f.options.scratch(),
    });
    f.cleanup.defer(() => debezium.process.kill());
    await debezium.rest.callWithRetry('PUT', '/connectors/shop/config', config, 600_000);
    await f.events('t', 1);
    await f.sql('insert into t values (1)');
    await f.sql("copy t from program 'seq 2 1000'");
    await f.events('t', 1001);
    await debezium.process.stop();
    await f.sql('insert into t values (1001)');
    const topics = {
      configs: `${f.name}-new-configs`,
      offsets: `${f.name}-offsets`,
      states: `${f.name}-new-status`,
    };
    const listen = { host: '127.0.0.1', port: 0 };
    await using worker = await startConnectWorker({
      plugins: cdcConnectors,
      kafka: f.kafka,
      group: `${f.name}-new`,
      topics,
      listen,
    });
    const request = {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(config),
    };
    assert.equal((await fetch(`http://${worker.address}/connectors/shop/config`, request)).status, 201);
    await f.sql('insert into t values (1002)');
    assert.deepEqual((await f.events('t', 1003)).map(brief), [
      'r0',
      ...Array.from({ length: 1002 }, (_, index) => `c${index + 1}`),
    ]);
  },
};

export const MORE_CASES: CaseTable = {
  ...Object.fromEntries(GENERATED_CASES.slice(1)),
  'the outbox router gives the same events': (f) =>
    compare(f, OUTBOX, {
      ...ROUTER,
      'transforms.outbox.route.topic.replacement': `${f.name}.\${routedByValue}`,
    }),
};

async function compare(
  f: Fixture,
  { setup, changes }: Workload,
  overrides: Readonly<Record<string, string>>,
): Promise<string> {
  const end = `${f.name}.message`;
  await f.sql(setup);
  const config = { ...debeziumConfig(f.postgres, f.name), ...overrides };
  const theirs: Event[] = [];
  const debezium = await startEmbeddedDebezium({ ...config, 'slot.name': `${f.name}_java` }, (line) => {
    const [topic = '', key = '', value = '', headers = ''] = line.split('\t');
    theirs.push({ topic, key, value, headers });
  });
  f.cleanup.defer(() => debezium.kill());
  await debezium.ready();
  await f.start({ ...config, ...WITH_SCHEMAS, 'connection.url': undefined });
  const client = await f.connect();
  for (const [index, transaction] of changes.entries()) {
    // Debezium can read the current catalog for an older change, and would add the later columns to it.
    if (transaction.startsWith('alter')) {
      await client.query(`select pg_logical_emit_message(true, 'ddl${index}', '')`);
      await f.until(() => theirs.some(({ key }) => key.includes(`"ddl${index}"`)));
    }
    await client.query(transaction);
  }
  await client.query(
    "select pg_logical_emit_message(false, 'end', ''); select pg_logical_emit_message(true, 'flush', '')",
  );
  const isComplete = (events: readonly Event[]): boolean =>
    events.some(({ topic, key }) => topic === end && key.includes('"flush"'));
  await f.until(() => (assert.equal(debezium.exit, undefined, debezium.log), isComplete(theirs)));
  const messages = f.follow(end);
  await f.until(() => isComplete(messages.map(toText)));
  const topics = (await f.kafka.admin.topics.list())
    .map(({ name }) => name)
    .filter((name) => name.startsWith(`${f.name}.`));
  const expected = Map.groupBy(theirs, ({ topic }) => topic);
  assert.deepEqual(topics.toSorted(), [...expected.keys()].toSorted());
  const differences = new Set<string>();
  for (const [topic, events] of expected) {
    const records = f.follow(topic);
    // The last END event can still be on its way.
    const wanted = sortReads(events.filter((event) => !isKeylessTombstone(event)));
    await f.until(() => records.length >= wanted.length - Number(topic.endsWith('.transaction')));
    if (!topic.endsWith('.transaction')) assert.equal(records.length, wanted.length, topic);
    for (const [index, ours] of sortReads(records.slice(0, wanted.length).map(toText)).entries()) {
      const other = wanted[index]!;
      // The bytes of a key choose its partition.
      if (ours.key !== other.key && !topic.endsWith('.transaction'))
        differences.add(`${topic} key: ${ours.key}, Debezium: ${other.key}`);
      if (ours.headers !== other.headers)
        differences.add(`headers: ${ours.headers}, Debezium: ${other.headers}`);
      findDifferences(normalize(ours.value), normalize(other.value), topic, differences);
    }
  }
  assert.deepEqual([...differences].slice(0, 25), []);
  return `${theirs.length} events`;
}

function toText({ topic, key, value, headers }: RawRecord): Event {
  const text = (bytes: Uint8Array | null): string =>
    bytes === null ? 'null' : Buffer.from(bytes).toString();
  return { topic, key: text(key), value: text(value), headers: Array.from(headers, ([name]) => name).join() };
}

const isKeylessTombstone = ({ key, value }: Event): boolean => key === 'null' && value === 'null';

/** A snapshot's rows have no order. They precede the changes. */
function sortReads(events: readonly Event[]): Event[] {
  const isRead = ({ value }: Event): boolean => value.includes('"op":"r"');
  const reads = events.filter(isRead).sort((a, b) => (a.key < b.key ? -1 : 1));
  return events.map((event) => (isRead(event) ? reads.shift()! : event));
}

/** Removes what depends on the time of processing, and on where each slot has started. */
function normalize(text: string): unknown {
  const event = parseJson(text) as { payload?: Record<string, Json> } | null;
  const payload = event?.payload;
  if (typeof payload !== 'object' || payload === null) return event;
  const { source, op } = payload;
  if (source !== undefined) {
    for (const name of ['ts_ms', 'ts_us', 'ts_ns']) delete payload[name];
    delete source.sequence;
    if (op === 'r' || source.txId === null)
      for (const name of ['ts_ms', 'ts_us', 'ts_ns', 'txId', 'lsn']) delete source[name];
    // The two order the tables differently.
    if (op === 'r') source.snapshot = source.snapshot !== 'false';
  }
  // Debezium counts each logical message as its own collection, whose name is that of a Java object.
  if (op === 'm') delete payload.transaction?.data_collection_order;
  const isMessage = ({ data_collection: name }: Json): boolean => name.startsWith('io.debezium');
  const messages = payload.data_collections?.filter(isMessage).length;
  if (messages > 0)
    payload.data_collections = [
      ...payload.data_collections.filter((each: Json) => !isMessage(each)),
      { data_collection: 'message', event_count: messages },
    ];
  payload.data_collections?.sort((a: Json, b: Json) => a.data_collection.localeCompare(b.data_collection));
  return event;
}

function findDifferences(ours: Json, theirs: Json, path: string, differences: Set<string>): void {
  // Debezium drops the trailing zeros of a decimal.
  if (
    ours?.scale > theirs?.scale &&
    unscaled(ours) === unscaled(theirs) * 10n ** BigInt(ours.scale - theirs.scale)
  )
    return;
  if (path.includes('/before/') && ours === '00000000-0000-0000-0000-000000000000' && theirs === '') return;
  const isContainer = (value: unknown): boolean => Array.isArray(value) || value?.constructor === Object;
  if (isContainer(ours) && isContainer(theirs))
    for (const name of new Set([...Object.keys(ours), ...Object.keys(theirs)]))
      findDifferences(ours[name], theirs[name], `${path}/${ours[name]?.field ?? name}`, differences);
  else if (JSON.stringify(ours) !== JSON.stringify(theirs) && !isSameFloat(ours, theirs))
    differences.add(`${path}: ${JSON.stringify(ours)}, Debezium: ${JSON.stringify(theirs)}`);
}

function unscaled({ value }: { readonly value: string }): bigint {
  const bytes = Buffer.from(value, 'base64');
  return BigInt.asIntN(8 * bytes.length, BigInt(`0x${bytes.toString('hex')}`));
}

/** Java and JavaScript write a float with different notations. */
function isSameFloat(...values: unknown[]): boolean {
  const isFloat = (value: unknown): boolean =>
    typeof value !== 'string' && /^-?\d.*[.eE]/.test(String(value));
  return values.every(isFloat) && Object.is(Number(values[0]), Number(values[1]));
}
