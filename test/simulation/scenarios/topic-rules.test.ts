// Sends a record that breaks each rule of a topic through each way into that topic. The tests also fail for a
// topic config or a way in that is not listed here. See log-validator.ts in the broker.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { Partition, TOPIC_CONFIG_DEFS } from '@moldau/broker/test-support/internals';
import type { Kafka } from '@moldau/client';
import { DAY, HOUR, MINUTE, SECOND, simulate } from '../world.ts';

const TOPIC = 'dlq.target';

interface Rule {
  /** Added to the topic's configs. */
  readonly configs: Readonly<Record<string, string>>;
  /** Returns a record that breaks the rule. */
  readonly record: (nowMs: number) => { key?: string; value: string; timestamp?: number };
  readonly error: RegExp;
  readonly compression?: 'gzip';
  /** Why a dead letter of the record cannot break the rule. */
  readonly noDeadLetter?: string;
}

const large = () => ({ key: 'k', value: 'x'.repeat(2000) });
const OWN_TIMESTAMP = "A dead letter has the broker's time.";

/** The topic configs that reject records. */
const RULES: Readonly<Record<string, Rule>> = {
  'max.message.bytes': {
    configs: { 'max.message.bytes': '1000' },
    record: large,
    error: /max.message.bytes/,
  },
  'segment.bytes': { configs: { 'internal.segment.bytes': '1000' }, record: large, error: /segment.bytes/ },
  'max.decompressed.message.bytes': {
    configs: { 'max.decompressed.message.bytes': '1000' },
    record: large,
    error: /1000/,
    compression: 'gzip',
    noDeadLetter: 'A dead letter is not compressed.',
  },
  'cleanup.policy': {
    configs: { 'cleanup.policy': 'compact' },
    record: () => ({ value: 'no key' }),
    error: /only records with a key/,
  },
  'message.timestamp.before.max.ms': {
    configs: { 'message.timestamp.before.max.ms': String(HOUR) },
    record: (nowMs) => ({ value: 'old', timestamp: nowMs - DAY }),
    error: /in the past/,
    noDeadLetter: OWN_TIMESTAMP,
  },
  'message.timestamp.after.max.ms': {
    configs: { 'message.timestamp.after.max.ms': String(MINUTE) },
    record: (nowMs) => ({ value: 'early', timestamp: nowMs + 30 * MINUTE }),
    error: /in the future/,
    noDeadLetter: OWN_TIMESTAMP,
  },
  // The simulated broker has no validator, so it accepts no record that it must validate.
  'confluent.value.schema.validation': {
    configs: { 'confluent.value.schema.validation': 'true' },
    record: () => ({ value: 'no schema id' }),
    error: /cannot validate the records' schemas/,
    noDeadLetter: 'A dead-letter topic cannot have this config.',
  },
};

/** The topic configs that reject no record because of its content, or only refine a rule above. */
const NOT_RULES: readonly (string | RegExp)[] = [
  /^(?:local\.|delete\.)?retention\.(?:ms|bytes)$/,
  /^segment\.(?:ms|jitter\.ms|index\.bytes)$/,
  /^(?:min|max)\.compaction\.lag\.ms$/,
  /^(?:compression|flush|remote)\./,
  /\.replication\.throttled\.replicas$/,
  /^confluent\.(?:key|value)\.subject\.name\.strategy$/,
  /^moldau\.(?:key|value)\.payload\.validation$/,
  'confluent.key.schema.validation',
  'confluent.schema.validation.context.name',
  'errors.deadletterqueue.group.enable',
  'file.delete.delay.ms',
  'index.interval.bytes',
  'internal.segment.bytes',
  'message.timestamp.type',
  'min.cleanable.dirty.ratio',
  'min.insync.replicas',
  'moldau.retention.finished.ms',
  'moldau.retention.share.group',
  'moldau.schema.id.validation.action',
  'moldau.share.priority',
  'preallocate',
  'unclean.leader.election.enable',
];

interface Attempt {
  readonly kafka: Kafka;
  /** Sends the rule's record. */
  send(topic: string, fields?: { readonly delay: number }): Promise<unknown>;
  /** Sets the rule's configs on the topic. */
  enableRule(): Promise<void>;
}

/** Each function rejects if the entrance reports a broken rule to the producer. */
const ENTRANCES = {
  async produce(attempt: Attempt) {
    await attempt.enableRule();
    await attempt.send(TOPIC);
  },
  async 'the acceptance of a schedule'(attempt: Attempt) {
    await attempt.enableRule();
    await attempt.send(TOPIC, { delay: SECOND });
  },
  async 'the delivery of a schedule'(attempt: Attempt) {
    await attempt.send(TOPIC, { delay: 10 * SECOND });
    await attempt.enableRule();
  },
  async 'a dead letter of a share group'(attempt: Attempt) {
    const { kafka } = attempt;
    await kafka.admin.topics.create({ topic: 'jobs', partitions: 1 });
    await attempt.send('jobs');
    const accept = { 'errors.deadletterqueue.group.enable': 'true' };
    await kafka.admin.configs.alter({ type: 'topic', name: TOPIC, set: accept });
    const set = {
      'share.auto.offset.reset': 'earliest',
      'errors.deadletterqueue.topic.name': TOPIC,
      'errors.deadletterqueue.copy.record.enable': 'true',
    };
    await kafka.admin.configs.alter({ type: 'group', name: 'workers', set });
    await attempt.enableRule();
    const worker = kafka.shareConsumer({ group: 'workers', topics: ['jobs'], acknowledge: 'explicit' });
    for await (const job of worker) {
      job.reject();
      await worker.commit();
      break;
    }
  },
};
type Entrance = keyof typeof ENTRANCES;
const REPORTING_ENTRANCES: readonly Entrance[] = ['produce', 'the acceptance of a schedule'];

test('every topic config is listed as a rule or as none', () => {
  const isListed = (name: string): boolean =>
    name in RULES ||
    NOT_RULES.some((other) => (typeof other === 'string' ? other === name : other.test(name)));
  const unlisted = [...TOPIC_CONFIG_DEFS.keys()].filter((name) => !isListed(name));
  assert.deepEqual(unlisted, [], `Add ${unlisted.join(', ')} to RULES or NOT_RULES in this file.`);
});

test('a partition has no way in that the header of log-validator.ts omits', () => {
  const methods = Object.getOwnPropertyNames(Partition.prototype);
  assert.deepEqual(methods.filter((name) => /^(?:append|import)/.test(name)).sort(), [
    'append',
    'appendCopy',
    'appendFromCoordinator',
    'appendMarker',
    'importBatch',
  ]);
});

for (const entrance of Object.keys(ENTRANCES) as Entrance[]) {
  test(`${entrance} stores a record that breaks no rule`, async () => {
    const outcome = await enter(entrance, { configs: {}, record: large });
    assert.deepEqual(outcome, { error: undefined, isStored: true });
  });

  for (const [name, rule] of Object.entries(RULES)) {
    if (entrance === 'a dead letter of a share group' && rule.noDeadLetter !== undefined) continue;
    test(`${name} applies to ${entrance}`, async () => {
      const { error, isStored } = await enter(entrance, rule);
      assert.equal(isStored, false);
      assert.match(error ?? '', REPORTING_ENTRANCES.includes(entrance) ? rule.error : /^$/);
    });
  }
}

test("a schedule's timestamp is compared with its due time", () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: TOPIC, configs: { 'message.timestamp.before.max.ms': HOUR } });
    const schedule = (timestamp: number) =>
      kafka.producer().send(TOPIC, { value: 'a', delay: DAY, timestamp: Math.floor(timestamp) });
    await schedule(world.clock.now() + DAY);
    await assert.rejects(schedule(world.clock.now()), /in the past/);
  }));

test('a schedule topic rejects schema validation, which it would not apply', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: TOPIC });
    await kafka.producer().send(TOPIC, { value: 'a', delay: DAY });
    const set = { 'confluent.value.schema.validation': 'true' };
    await assert.rejects(
      kafka.admin.configs.alter({ type: 'topic', name: `_schedules.${TOPIC}`, set }),
      /cannot be enabled for the internal topic/,
    );
  }));

/** Sends the record through the entrance. Returns the producer's error, and whether the topic has it. */
function enter(entrance: Entrance, { configs, record, compression }: Omit<Rule, 'error'>) {
  return simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: TOPIC, partitions: 1 });
    const producer = kafka.producer({ compression: compression ?? 'none' });
    const sent = record(Math.floor(world.clock.now()));
    let error: string | undefined;
    await ENTRANCES[entrance]({
      kafka,
      send: (topic, fields) => producer.send(topic, { ...sent, ...fields }),
      async enableRule() {
        if (Object.keys(configs).length > 0)
          await kafka.admin.configs.alter({ type: 'topic', name: TOPIC, set: configs });
      },
    }).catch((cause: Error) => (error = inspect(cause)));
    let isStored = false;
    const consumer = kafka.consumer({ assign: [{ topic: TOPIC, partition: 0, offset: 0 }] });
    void consumer.run({
      handler: ({ value }) => void (isStored ||= Buffer.from(value ?? []).toString() === sent.value),
    });
    await world.sleep(30 * SECOND);
    return { error, isStored };
  });
}
