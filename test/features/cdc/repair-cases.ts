// After a gap, the source makes its topics equal to the tables again, and reports what it cannot restore.
import assert from 'node:assert/strict';
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { sendToOutbox } from '@moldau/client';
import { brief, type CaseTable, type Fixture, toEvent, WITH_SCHEMAS } from './fixture.ts';

const TABLE = 'create table t (id int primary key, v int not null)';

export const CASES: CaseTable = {
  async 'a running source repairs its table after a restore, and reports the lost outbox events'(f) {
    const data = join(f.options.scratch(), 'data');
    const broker = await f.startBroker(data);
    await f.useBroker(broker);
    await f.kafka.admin.topics.create({ topic: 'events', partitions: 1 });
    await f.sql(`${TABLE}; insert into t select generate_series(1, 100), 0;
      create table outbox (id serial primary key, message text not null)`);
    const client = await f.connect();
    const send = (value: string) => sendToOutbox(client, 'events', { value }, { table: 'public.outbox' });
    const config = { ...WITH_SCHEMAS, 'outbox.topics': 'events', 'outbox.table': 'public.outbox' };
    await f.start(config);
    const replica = await f.replicate(TABLE, ['t']);
    await send('1');
    await f.sql('update t set v = 1 where id = 1');
    await replica.waitUntilEqual();
    await broker.kill();
    await cp(data, `${data}.copy`, { recursive: true });
    await broker.start();

    await send('2');
    const [lost] = await f.sql('select pg_current_wal_insert_lsn() as lsn');
    await f.sql(
      'delete from t where id <= 10; update t set v = 2 where id <= 20; insert into t values (200, 2)',
    );
    await replica.waitUntilEqual();
    await f.until(async () => (await f.readSlot(`confirmed_flush_lsn > '${lost!.lsn}'`)) === true);
    await broker.kill();
    await f.sql('delete from t where id > 95');
    await rm(data, { recursive: true });
    await cp(`${data}.copy`, data, { recursive: true });
    await broker.start();
    await f.takeOver();

    await f.waitForLog('postgres.table_copied', 2);
    await replica.waitUntilEqual();
    await waitUntilTopicIsEqual(f);
    assert.match(replica.status().warning!, /rewound/);
    await send('3');
    const events = f.follow('events');
    await f.until(() => events.length >= 2);
    assert.deepEqual(
      events.map((record) => toEvent(record).value),
      [1, 3],
    );
    await f.start(config);
    const [, from, to] = /may be lost .* LSN (\S+) and (\S+),/.exec(f.status.warning!)!;
    assert.equal(
      (await f.sql(`select where '${lost!.lsn}'::pg_lsn between '${from}' and '${to}'`)).length,
      1,
    );
  },

  async 'a repair survives restarts beside a writer, and deletes no row that exists'(f) {
    const topic = `${f.name}.public.t`;
    await f.kafka.admin.topics.create({ topic, partitions: 3, configs: { 'retention.ms': -1 } });
    await f.sql(`${TABLE}; insert into t select generate_series(1, 6000), 0`);
    await f.start();
    await f.loseChanges('delete from t where id % 2 = 0; update t set v = 1 where id % 3 = 0');
    await f.takeOver();
    const client = await f.connect();
    const done = new AbortController();
    const write = async (): Promise<void> => {
      for (let id = 6000; id > 3000 && !done.signal.aborted; id -= 2)
        await client.query(`insert into t values (${id}, 2); select pg_sleep(0.005)`);
    };
    const writing = write();
    for (const records of [0, 1500, 1500]) {
      await f.start();
      await f.until(() => f.status.records >= records || f.status.warning === undefined);
    }
    await f.start();
    await f.until(() => f.status.warning === undefined);
    done.abort();
    await writing;
    const operations = await waitUntilTopicIsEqual(f);
    for (const [id, history] of operations)
      assert.match(history, id % 2 === 1 ? /^r+$/ : /^rd?(?:cr*)?$/, `${id}`);
  },

  async 'a lost slot is repaired, with the deletes before the rows that replace them'(f) {
    await f.sql(`create table t (a bytea, b timestamp, c numeric, d int8, e date, primary key (a, b, c, d, e));
      insert into t select 'x', '2027-01-01 10:00:00.123456', 1.50, 9007199254740993 + n, '2027-01-02'
      from generate_series(0, 1) n`);
    await f.start();
    await f.stopAndRelease();
    await f.sql(`select pg_drop_replication_slot('${f.slot}'); delete from t where d = 9007199254740993`);
    await f.start();
    const events = await f.events('t', 5);
    assert.deepEqual(
      events.map(({ value }) => value?.op),
      ['r', 'r', 'd', undefined, 'r'],
    );
    assert.deepEqual(events[2]!.record.key, events[0]!.record.key);
    assert.deepEqual(events[2]!.value.before, events[0]!.value.after);
  },

  async 'a source that points at another database fails at every start'(f) {
    await f.sql(TABLE);
    await f.start();
    await f.stopAndRelease();
    await f.sql(`select pg_drop_replication_slot('${f.slot}')`);
    await f.postgres.sql(`create database ${f.name}_other`);
    await f.postgres.sql(TABLE, `${f.name}_other`);
    for (let starts = 0; starts < 2; starts++) {
      await f.launch({ 'connection.url': f.postgres.url(`${f.name}_other`) });
      await f.waitForFailure(/does not exist.* If this is the right database/);
    }
  },

  async 'a topic that is recreated under a running source gets its table again'(f) {
    const topic = `${f.name}.public.t`;
    await f.sql(`${TABLE}; insert into t values (1, 0), (2, 0)`);
    await f.start();
    await f.kafka.admin.topics.delete(topic);
    await f.kafka.admin.topics.create({ topic, partitions: 3 });
    await f.sql('insert into t select generate_series(3, 20), 0');
    await waitUntilTopicIsEqual(f);
  },

  async 'a repair omits the table of an EventRouter, and reports expired keys'(f) {
    await f.sql(`${TABLE}; insert into t values (1, 0), (2, 0);
      create table outbox (id int primary key, aggregatetype text, aggregateid text, payload text);
      insert into outbox values (1, '${f.name}', '1', '1')`);
    const config = {
      transforms: 'route',
      'transforms.route.type': 'EventRouter',
      'transforms.route.predicate': 'outbox',
      predicates: 'outbox',
      'predicates.outbox.type': 'TopicNameMatches',
      'predicates.outbox.pattern': '.*outbox',
      'topic.creation.default.cleanup.policy': 'delete',
    };
    await f.start(config);
    await f.kafka.admin.topics.empty(`${f.name}.public.t`);
    await f.loseChanges('delete from t where id = 1');
    await f.takeOver();
    await f.start(config);
    assert.deepEqual((await f.events('t', 1)).map(brief), ['r2']);
    await f.until(() => !f.status.warning!.includes('in progress'));
    assert.match(f.status.warning!, /events may be lost.*public\.t can keep deleted rows/);
    await f.sql(`insert into outbox values (2, '${f.name}', '2', '2')`);
    const events = f.follow(`outbox.event.${f.name}`);
    await f.until(() => events.length >= 2);
    assert.deepEqual(
      events.map((record) => toEvent(record).value),
      [1, 2],
    );
  },
};

/** Compares the three partitions of the topic with the table `t`. Returns the operations of each id. */
export async function waitUntilTopicIsEqual(f: Fixture): Promise<Map<number, string>> {
  const partitions = [0, 1, 2].map((partition) => f.follow(`${f.name}.public.t`, partition));
  const expected = await f.sql('select id, v from t');
  const operations = new Map<number, string>();
  const rows = new Map<number, number>();
  await f.until(() => {
    for (const { value } of partitions.flatMap((records) => records.splice(0)).map(toEvent)) {
      if (value === null) continue;
      const { op, before, after } = value.payload ?? value;
      const { id, v } = after ?? before;
      operations.set(id, (operations.get(id) ?? '') + op);
      if (op === 'd') rows.delete(id);
      else rows.set(id, v);
    }
    return rows.size === expected.length && expected.every(({ id, v }) => rows.get(id) === v);
  });
  return operations;
}
