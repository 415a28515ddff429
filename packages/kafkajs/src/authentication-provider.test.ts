import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { awsLogin, customLogin, type AuthenticationProviderArgs } from './authentication-provider.ts';
import { createLogger, logLevel } from './logger.ts';

const logger = createLogger({ level: logLevel.NOTHING });

/** The request and response helpers from the KafkaJS documentation. */
const request = (says: string): { encode: () => Buffer } => ({
  encode: () => {
    const bytes = Buffer.alloc(4 + Buffer.byteLength(says));
    bytes.writeUInt32BE(Buffer.byteLength(says), 0);
    bytes.write(says, 4);
    return bytes;
  },
});
const response = {
  decode: (raw: Buffer): Buffer => raw.subarray(4, 4 + raw.readInt32BE(0)),
  parse: (data: Buffer): string => data.toString(),
};

const login = (
  authenticate: (args: AuthenticationProviderArgs) => Promise<void>,
): ReturnType<typeof customLogin> =>
  customLogin(
    { mechanism: 'simon', authenticationProvider: (args) => ({ authenticate: () => authenticate(args) }) },
    logger,
  );

describe('a custom authentication provider', () => {
  it('can exchange any number of messages', async () => {
    const told: unknown[] = [];
    const simon = login(async ({ host, port, saslAuthenticate }) => {
      told.push(host, port);
      told.push(await saslAuthenticate({ request: request('Simon says hello'), response }));
      told.push(await saslAuthenticate({ request: request('good bye') }));
    });
    assert.equal(simon.mechanism, 'SIMON');
    const talk = await simon.exchange('kafka.example:9093');
    assert.equal(String(talk.first()), 'Simon says hello');
    assert.equal(String(await talk.next(Buffer.from('hello yourself'))), 'good bye');
    assert.equal(await talk.next(Buffer.alloc(0)), undefined);
    assert.deepEqual(told, ['kafka.example', 9093, 'hello yourself', undefined]);
  });

  it('fails authentication if it throws, before or after a message', async () => {
    await assert.rejects(
      async () => login(() => Promise.reject(new Error('no key'))).exchange('a:1'),
      /no key/,
    );
    const wrong = login(async ({ saslAuthenticate }) => {
      await saslAuthenticate({ request: request('x'), response });
      throw new Error('wrong response');
    });
    await assert.rejects((await wrong.exchange('a:1')).next(Buffer.from('y')), /wrong response/);
  });

  it('must send at least one length-prefixed message', async () => {
    await assert.rejects(async () => login(async () => {}).exchange('a:1'), /without a call/);
    const bare = login(async ({ saslAuthenticate }) => {
      await saslAuthenticate({ request: { encode: () => Buffer.from('bare') } });
    });
    await assert.rejects(async () => bare.exchange('a:1'), /length/);
  });
});

it('the aws mechanism sends the same message as KafkaJS', async () => {
  const aws = awsLogin({
    authorizationIdentity: 'who',
    accessKeyId: 'key',
    secretAccessKey: 'secret',
  });
  assert.equal(aws.mechanism, 'AWS');
  assert.equal(String((await aws.exchange('a:1')).first()), 'who\0key\0secret\0');
});
