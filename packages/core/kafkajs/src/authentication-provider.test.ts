import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { toAwsSasl, toCustomSasl, type AuthenticationProviderArgs } from './authentication-provider.ts';
import { createLogger, logLevel } from './logger.ts';

const logger = createLogger({ level: logLevel.NOTHING });

/** The request and response helpers from the KafkaJS documentation. */
const request = (text: string): { encode: () => Buffer } => ({
  encode: () => {
    const bytes = Buffer.alloc(4 + Buffer.byteLength(text));
    bytes.writeUInt32BE(Buffer.byteLength(text), 0);
    bytes.write(text, 4);
    return bytes;
  },
});
const response = {
  decode: (raw: Buffer): Buffer => raw.subarray(4, 4 + raw.readInt32BE(0)),
  parse: (data: Buffer): string => data.toString(),
};

const createSasl = (
  authenticate: (args: AuthenticationProviderArgs) => Promise<void>,
): ReturnType<typeof toCustomSasl> =>
  toCustomSasl(
    { mechanism: 'simon', authenticationProvider: (args) => ({ authenticate: () => authenticate(args) }) },
    logger,
  );

describe('a custom authentication provider', () => {
  it('can exchange any number of messages', async () => {
    const observed: unknown[] = [];
    const simon = createSasl(async ({ host, port, saslAuthenticate }) => {
      observed.push(host, port);
      observed.push(await saslAuthenticate({ request: request('Simon says hello'), response }));
      observed.push(await saslAuthenticate({ request: request('good bye') }));
    });
    assert.equal(simon.mechanism, 'SIMON');
    const exchange = await simon.exchange('kafka.example:9093');
    assert.equal(String(exchange.first()), 'Simon says hello');
    assert.equal(String(await exchange.next(Buffer.from('hello yourself'))), 'good bye');
    assert.equal(await exchange.next(Buffer.alloc(0)), undefined);
    assert.deepEqual(observed, ['kafka.example', 9093, 'hello yourself', undefined]);
  });

  it('fails authentication if it throws, before or after a message', async () => {
    await assert.rejects(
      async () => createSasl(() => Promise.reject(new Error('no key'))).exchange('a:1'),
      /no key/,
    );
    const failing = createSasl(async ({ saslAuthenticate }) => {
      await saslAuthenticate({ request: request('x'), response });
      throw new Error('wrong response');
    });
    await assert.rejects((await failing.exchange('a:1')).next(Buffer.from('y')), /wrong response/);
  });

  it('must send at least one length-prefixed message', async () => {
    await assert.rejects(async () => createSasl(async () => {}).exchange('a:1'), /without a call/);
    const bare = createSasl(async ({ saslAuthenticate }) => {
      await saslAuthenticate({ request: { encode: () => Buffer.from('bare') } });
    });
    await assert.rejects(async () => bare.exchange('a:1'), /length/);
  });
});

it('the aws mechanism sends the same message as KafkaJS', async () => {
  const aws = toAwsSasl({
    authorizationIdentity: 'who',
    accessKeyId: 'key',
    secretAccessKey: 'secret',
  });
  assert.equal(aws.mechanism, 'AWS');
  assert.equal(String((await aws.exchange('a:1')).first()), 'who\0key\0secret\0');
});
