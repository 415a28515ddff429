import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { KafkaJSNonRetriableError } from './errors.ts';
import { checkConfig, toConnectOptions, type KafkaConfig, type SASLOptions } from './kafka-config.ts';
import { createLogger, logLevel } from './logger.ts';

const brokers = ['a:9092', 'b:9092'];
const options = (config: Partial<KafkaConfig>): ReturnType<typeof toConnectOptions> =>
  toConnectOptions({ brokers, ...config }, { logger: createLogger({ level: logLevel.NOTHING }) });

describe('the KafkaJS config', () => {
  it('has defaults', async () => {
    const { logger: _, ...defaults } = await options({});
    assert.deepEqual(defaults, {
      brokers,
      clientId: 'kafkajs',
      connectTimeout: 1_000,
      requestTimeout: 30_000,
      advertisedTimeout: 15_300,
      retryBackoff: { initial: 100, max: 1_000 },
      reconnectBackoff: { initial: 300, max: 1_000 },
    });
  });

  it("passes the client's warnings to the KafkaJS logger", async () => {
    const messages: string[] = [];
    const logger = createLogger({
      level: logLevel.INFO,
      creator:
        () =>
        ({ log }) =>
          void messages.push(log.message),
    });
    const client = await toConnectOptions({ brokers }, { logger });
    client.logger!.warn({ event: 'consumer.stalled', reason: 'down' }, 'stalled');
    client.logger!.info({ event: 'consumer.recovered' }, 'recovered');
    assert.deepEqual(messages, ['stalled: down']);
  });

  it('derives the advertised-address timeout from the connection retries', async () => {
    const { advertisedTimeout } = await options({ connectionTimeout: 500, retry: { retries: 1 } });
    assert.equal(advertisedTimeout, 1_300);
  });

  it('drops the fields of ssl that Node.js ignores, because the client would reject them', async () => {
    const ssl = { ca: 'ca', enabled: true };
    assert.deepEqual((await options({ ssl })).tls, { ca: 'ca' });
  });

  it('accepts a function for brokers', async () => {
    assert.deepEqual((await options({ brokers: async () => ['c:1'] })).brokers, ['c:1']);
    await assert.rejects(options({ brokers: () => [] }), KafkaJSNonRetriableError);
  });

  it('converts SASL options', async () => {
    for (const mechanism of ['plain', 'scram-sha-256', 'scram-sha-512'] as const) {
      const { sasl, connectTimeout } = await options({
        sasl: { mechanism, username: 'u', password: 'p' } as SASLOptions,
      });
      assert.deepEqual(sasl, { mechanism: mechanism.toUpperCase(), username: 'u', password: 'p' });
      assert.equal(connectTimeout, 11_000);
    }
    const { sasl } = await options({
      sasl: { mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value: 'token' }) },
    });
    assert.deepEqual(await (sasl as { token(): unknown }).token(), { value: 'token' });
  });

  it('passes TLS options through', async () => {
    assert.equal((await options({ ssl: true })).tls, true);
    assert.deepEqual((await options({ ssl: { servername: 'kafka' } })).tls, { servername: 'kafka' });
    assert.deepEqual((await options({ ssl: { rejectUnauthorized: 'false' as never } })).tls, {});
    assert.equal('tls' in (await options({ ssl: false })), false);
  });

  it('rejects invalid options', () => {
    for (const invalid of [[], [1], undefined])
      assert.throws(() => checkConfig({ brokers: invalid as never }), KafkaJSNonRetriableError);
    assert.throws(
      () => checkConfig({ brokers, sasl: { mechanism: 'none' } as never }),
      KafkaJSNonRetriableError,
    );
    assert.throws(() => checkConfig({ brokers, sasl: { mechanism: 'plain' } as never }), /username/);
    assert.throws(() => checkConfig({ brokers, socketFactory: 'net' as never }), /not a function/);
  });
});
