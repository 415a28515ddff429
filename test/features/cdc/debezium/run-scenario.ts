// Runs a scenario's statements while Debezium, our source or both capture the database.
//
// Invariants: the database gets the same statements whichever of them runs, so their events are comparable
// across runs.
import assert from 'node:assert/strict';
import { type Fixture, type RawRecord, WITH_SCHEMAS } from '../fixture.ts';
import type { Event } from './compare-events.ts';
import { debeziumConfig, startEmbeddedDebezium } from './debezium-programs.ts';
import { DATABASE, type Scenario } from './scenarios.ts';

/** Starts to capture. The returned function gives the events so far, at least those of logical messages. */
type Follower = (f: Fixture, config: Readonly<Record<string, string>>) => Promise<() => Event[]>;

/** Returns the events of each follower, after it has reached the end of the changes. */
export async function runScenario(
  f: Fixture,
  scenario: Scenario,
  followers: readonly Follower[],
): Promise<Event[][]> {
  await f.sql(scenario.setup);
  const config = debeziumConfig(f.postgres, f.name);
  for (const [name, value] of Object.entries(scenario.config)) config[name] = value.replace(DATABASE, f.name);
  const readers: (() => Event[])[] = [];
  for (const follow of followers) readers.push(await follow(f, config));
  const client = await f.connect();
  const catchUp = async (prefix: string): Promise<void> => {
    await client.query(`select pg_logical_emit_message(true, '${prefix}', '')`);
    const isMessage = ({ topic, key }: Event): boolean =>
      topic === `${f.name}.message` && key.includes(`"${prefix}"`);
    await f.until(() => readers.every((read) => read().some(isMessage)));
  };
  for (const [index, transaction] of scenario.changes.entries()) {
    // Debezium can read the current catalog for an older change, and would add the later columns to it.
    if (transaction.startsWith('alter')) await catchUp(`ddl${index}`);
    await client.query(transaction);
  }
  await client.query("select pg_logical_emit_message(false, 'end', '')");
  await catchUp('flush');
  return readers.map((read) => read());
}

/** Follows all events of Debezium, except the tombstones without a key, which our source does not write. */
export const followDebezium: Follower = async (f, config) => {
  const events: Event[] = [];
  const debezium = await startEmbeddedDebezium({ ...config, 'slot.name': `${f.name}_java` }, (line) => {
    const [topic = '', key = '', value = '', headers = ''] = line.split('\t');
    if (key !== 'null' || value !== 'null') events.push({ topic, key, value, headers });
  });
  f.cleanup.defer(() => debezium.kill());
  await debezium.ready();
  return () => {
    assert.equal(debezium.exit, undefined, debezium.log);
    // Debezium may or may not have ended the transaction of the last message.
    return events.slice(0, events.findLastIndex(({ topic }) => topic === `${f.name}.message`) + 1);
  };
};

/** Follows the logical messages of our source. `readEvents` returns its other events. */
export const followSource: Follower = async (f, config) => {
  await f.start({ ...config, ...WITH_SCHEMAS, 'connection.url': undefined });
  const messages = f.follow(`${f.name}.message`);
  return () => messages.map(toText);
};

/** Returns the events of our source. Fails unless it has the topics and the counts of Debezium's events. */
export async function readEvents(f: Fixture, theirs: readonly Event[]): Promise<Event[]> {
  const topics = (await f.kafka.admin.topics.list())
    .map(({ name }) => name)
    .filter((name) => name.startsWith(`${f.name}.`));
  const expected = Map.groupBy(theirs, ({ topic }) => topic);
  assert.deepEqual(topics.toSorted(), [...expected.keys()].toSorted());
  const ours: Event[] = [];
  for (const [topic, { length }] of expected) {
    const records = f.follow(topic);
    await f.until(() => records.length >= length);
    // Our source can also have ended the last transaction.
    const most = length + Number(topic.endsWith('.transaction'));
    assert.ok(records.length <= most, `${topic} has ${records.length} events, Debezium: ${length}`);
    ours.push(...records.slice(0, length).map(toText));
  }
  return ours;
}

function toText({ topic, key, value, headers }: RawRecord): Event {
  const text = (bytes: Uint8Array | null): string =>
    bytes === null ? 'null' : Buffer.from(bytes).toString();
  return { topic, key: text(key), value: text(value), headers: Array.from(headers, ([name]) => name).join() };
}
