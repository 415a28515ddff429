// Tests the broker's side of schema validation. The validator here reports values by their text. The real
// validator is tested in packages/services/registry and in the registry suite.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { CODEC_NAMES } from '@moldau/protocol/compression';
import { batchCodecId } from '@moldau/protocol/records';
import type {
  SchemaValidator,
  SchemaVerdict,
  SchemaViolation,
} from '@moldau/protocol/records/schema-validator';
import { concatRecords, idempotentBatch, testBatch } from '../../../test-support/batches.ts';
import { getConfig, setConfig, topicResource } from '../../../test-support/requests/configs.ts';
import {
  createTopic,
  fetch,
  newProducerId,
  produce,
  readAll,
} from '../../../test-support/requests/topics.ts';
import {
  connectToTxnCoordinator,
  endTransaction,
  initProducerWithRetry,
  transactional,
} from '../../../test-support/requests/transactions.ts';
import { scrape } from '../../../test-support/scrape.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../../../test-support/simulation/simulated-cluster.ts';

const VALIDATE = 'confluent.value.schema.validation';
const ID_ACTION = 'moldau.schema.id.validation.action';
const PAYLOAD = 'moldau.value.payload.validation';

class TextValidator implements SchemaValidator {
  loads = 0;
  /** The level at which each invalid value fails. */
  readonly invalid = new Map<string, 'id' | 'payload'>([
    ['secret-id', 'id'],
    ['secret-payload', 'payload'],
  ]);
  /** A batch with the value `wait` waits for this verdict, and resolves `waiting` first. */
  readonly release = Promise.withResolvers<SchemaVerdict>();
  readonly waiting = Promise.withResolvers<void>();
  isDown = false;

  async validate(batch: Parameters<SchemaValidator['validate']>[0]): Promise<SchemaVerdict> {
    if (this.isDown) return DOWN;
    const texts: string[] = [];
    await batch.scan(({ value }) => texts.push(Buffer.from(value!).toString()));
    if (texts.includes('wait')) {
      this.waiting.resolve();
      return await this.release.promise;
    }
    const violations = texts.flatMap((text, index): SchemaViolation[] => {
      const level = this.invalid.get(text);
      if (level === undefined) return [];
      const reason = level === 'id' ? 'unknown_id' : 'invalid_payload';
      return [{ part: 'value', level, reason, count: 1, schemaId: 7, records: [{ index, message: text }] }];
    });
    return { violations };
  }

  async close(): Promise<void> {}
}

const DOWN: SchemaVerdict = { violations: [], unavailable: { level: 'id', cause: 'it is down' } };

function withTopic(
  configs: Record<string, string>,
  body: (client: SimulatedClient, validator: TextValidator, cluster: SimulatedCluster) => Promise<void>,
): Promise<void> {
  const validator = new TextValidator();
  const loadSchemaValidator = async (): Promise<SchemaValidator> => {
    validator.loads += 1;
    return validator;
  };
  return simulate({ loadSchemaValidator }, async (cluster) => {
    const client = await cluster.connect();
    const created = await createTopic(client, 'topic', 1, { [VALIDATE]: 'true', ...configs });
    assert.equal(created.errorCode, ErrorCode.NONE);
    await body(client, validator, cluster);
  });
}

const values = async (client: SimulatedClient): Promise<string[]> =>
  (await readAll(client, 'topic')).map(({ value }) => value);

test('rejects a batch with the index and reason of each invalid record, for every codec', () =>
  withTopic({ [PAYLOAD]: 'reject' }, async (client) => {
    for (const codec of CODEC_NAMES) {
      const response = await produce(
        client,
        'topic',
        testBatch(['a', 'secret-payload', 'secret-id'], { codec }),
      );
      assert.equal(response.errorCode, ErrorCode.INVALID_RECORD);
      assert.deepEqual(
        response.recordErrors.map((error) => `${error.batchIndex} ${error.batchIndexErrorMessage}`),
        ['1 secret-payload', '2 secret-id'],
      );
      await produce(client, 'topic', testBatch([codec], { codec }));
    }
    assert.deepEqual(await values(client), CODEC_NAMES);
  }));

test('shows the validator every record of a batch that is scanned in time slices', () =>
  withTopic({}, async (client) => {
    const batch = testBatch([...Array.from({ length: 12_000 }, () => 'a'), 'secret-id'], { codec: 'zstd' });
    assert.equal((await produce(client, 'topic', batch)).recordErrors[0]?.batchIndex, 12_000);
  }));

test('applies the action of each level, and logs once per interval without record data', () =>
  withTopic({ [ID_ACTION]: 'log', [PAYLOAD]: 'reject' }, async (client, _, cluster) => {
    for (const text of ['secret-id', 'secret-id', 'secret-payload'])
      await produce(client, 'topic', testBatch([text, 'a']));
    assert.deepEqual(await values(client), ['secret-id', 'a', 'secret-id', 'a']);
    const metrics = await scrape(cluster.running.metrics);
    assert.equal(metrics.get('moldau_schema_validation_records_total topic'), 6);
    assert.equal(metrics.get('moldau_schema_validation_failures_total topic value unknown_id log'), 2);
    assert.equal(
      metrics.get('moldau_schema_validation_failures_total topic value invalid_payload reject'),
      1,
    );
    assert.equal(cluster.logged.length, 1);
    assert.match(cluster.logged[0]!, /schema_validation\.failed.*"clientId".*"schemaId":7/);
    assert.doesNotMatch(cluster.logged[0]!, /secret/);
  }));

test('loads the validator once, and only for a topic that validates', () =>
  withTopic({}, async (client, validator) => {
    await createTopic(client, 'plain');
    assert.equal((await produce(client, 'plain', testBatch(['secret-id']))).errorCode, ErrorCode.NONE);
    assert.equal(validator.loads, 0);
    await Promise.all(['a', 'b'].map((text) => produce(client, 'topic', testBatch([text]))));
    assert.equal(validator.loads, 1);
  }));

test('still checks keys and recompresses in a topic that validates', () =>
  withTopic({ 'cleanup.policy': 'compact', 'compression.type': 'gzip' }, async (client) => {
    assert.match((await produce(client, 'topic', testBatch(['a']))).errorMessage ?? '', /compacted topic/);
    await produce(client, 'topic', testBatch(['a'], { keys: ['k'], codec: 'lz4' }));
    assert.equal(batchCodecId(concatRecords((await fetch(client, 'topic', 0)).records), 0), 1);
  }));

test('returns a retriable error while the registry is unavailable, unless the topic only logs', () =>
  withTopic({}, async (client, validator) => {
    validator.isDown = true;
    assert.equal((await produce(client, 'topic', testBatch(['a']))).errorCode, ErrorCode.NOT_ENOUGH_REPLICAS);
    await setConfig(client, topicResource('topic'), ID_ACTION, 'log');
    assert.equal((await produce(client, 'topic', testBatch(['b']))).errorCode, ErrorCode.NONE);
    const tooNew = testBatch(['c'], { timestamps: [2 ** 52] });
    assert.equal((await produce(client, 'topic', tooNew)).errorCode, ErrorCode.INVALID_TIMESTAMP);
    assert.deepEqual(await values(client), ['b']);
  }));

test('acknowledges the retry of a stored batch that no longer passes validation', () =>
  withTopic({}, async (client, validator) => {
    const producerId = await newProducerId(client);
    const send = async (sequence: number) => {
      const { errorCode, baseOffset } = await produce(
        client,
        'topic',
        idempotentBatch(['a'], producerId, sequence),
      );
      return [errorCode, baseOffset];
    };
    await send(0);
    validator.invalid.set('a', 'id');
    assert.deepEqual(await send(0), [ErrorCode.NONE, 0]);
    assert.deepEqual(await send(1), [ErrorCode.INVALID_RECORD, -1]);
    validator.isDown = true;
    assert.deepEqual(await send(0), [ErrorCode.NONE, 0]);
  }));

for (const [verdict, error, stored] of [
  [{ violations: [] }, ErrorCode.NONE, ['other', 'wait', 'next']],
  [DOWN, ErrorCode.NOT_ENOUGH_REPLICAS, ['other']],
] as const)
  test(`a waiting batch delays only its connection, whose next batch also gets error ${error}`, () =>
    withTopic({}, async (client, validator, cluster) => {
      const other = await cluster.connect();
      const producerId = await newProducerId(client);
      const sent = ['wait', 'next'].map((text, sequence) =>
        produce(client, 'topic', idempotentBatch([text], producerId, sequence)),
      );
      await validator.waiting.promise;
      await produce(other, 'topic', testBatch(['other']));
      validator.release.resolve(verdict);
      assert.deepEqual(
        (await Promise.all(sent)).map(({ errorCode }) => errorCode),
        [error, error],
      );
      // A new connection cannot overtake the first batch either.
      await produce(other, 'topic', idempotentBatch(['next'], producerId, 1));
      assert.deepEqual(await values(client), stored);
    }));

test('rejects a batch whose transaction ended while it waited', () =>
  withTopic({}, async (client, validator, cluster) => {
    const coordinator = await connectToTxnCoordinator(cluster, client, 'tx');
    const producer = await initProducerWithRetry(cluster, coordinator, 'tx');
    await produce(client, 'topic', transactional(['a'], producer), { transactionalId: 'tx' });
    const late = produce(client, 'topic', transactional(['wait'], producer, 1), { transactionalId: 'tx' });
    await validator.waiting.promise;
    await endTransaction(coordinator, producer, false);
    await fetch(coordinator, 'topic', 1, { maxWaitMs: 5000, minBytes: 1 });
    validator.release.resolve({ violations: [] });
    assert.equal((await late).errorCode, ErrorCode.INVALID_TXN_STATE);
  }));

test('rejects validation configs that cannot be applied', () =>
  withTopic({}, async (client) => {
    const on = { [VALIDATE]: 'true' };
    const deadLetters = { ...on, 'errors.deadletterqueue.group.enable': 'true' };
    for (const [name, configs, message] of [
      ['_schemas', { [PAYLOAD]: 'log' }, /payload\.validation cannot be enabled/],
      ['a', { ...on, 'confluent.value.subject.name.strategy': 'com.example.Mine' }, /TopicNameStrategy/],
      ['a', { ...on, 'confluent.schema.validation.context.name': 'a:b' }, /letters, digits/],
      ['a', deadLetters, /dead letters would be lost/],
      ['_schemas', on, /internal topic _schemas/],
    ] as const)
      assert.match((await createTopic(client, name, 1, configs)).errorMessage ?? '', message);
    const logOnly = await createTopic(client, 'a', 1, { ...deadLetters, [ID_ACTION]: 'log' });
    assert.equal(logOnly.errorCode, ErrorCode.NONE);
  }));

test('rejects validation without a registry, and describes only the configs that are set', () =>
  simulate({ config: ['moldau.schema.registry.enable=false'] }, async (cluster) => {
    const client = await cluster.connect();
    const topic = topicResource('topic');
    assert.match(
      (await createTopic(client, 'topic', 1, { [VALIDATE]: 'true' })).errorMessage ?? '',
      /enable=false/,
    );
    await createTopic(client, 'topic');
    assert.equal(await setConfig(client, topic, VALIDATE, 'true'), ErrorCode.INVALID_CONFIG);
    assert.equal(await getConfig(client, topic, VALIDATE), undefined);
    assert.equal(await setConfig(client, topic, VALIDATE, 'false'), ErrorCode.NONE);
    assert.equal((await getConfig(client, topic, VALIDATE))?.[0], 'false');
  }));
