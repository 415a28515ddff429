import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Command } from 'commander';
import { addSourceOptions, resolveSource, type SourceOptions } from './source-options.ts';

function resolve(args: string, environment: Record<string, string> = {}) {
  const command = addSourceOptions(new Command()).parse(args.split(' ').filter(Boolean), { from: 'user' });
  return resolveSource(command.opts<SourceOptions>(), {
    environment,
    profiles: () => ({
      use: 'own',
      profiles: {
        own: { brokers: ['own:9092'], sasl: { mechanism: 'PLAIN', user: 'admin', password: 'own' } },
      },
    }),
    readFile: (path) => `content of ${path}\n`,
  });
}

test('reads the certificate and the password of the source from files', () => {
  const source = resolve(
    '--from a,b:1 --from-tls-ca ca.pem --from-sasl scram-sha-512 --from-sasl-user u --from-sasl-password-file pw',
  );
  assert.deepEqual(source?.brokers, ['a:9092', 'b:1']);
  assert.equal(String(source.tls?.ca), 'content of ca.pem\n');
  assert.deepEqual(source.sasl, {
    mechanism: 'SCRAM-SHA-512',
    user: 'u',
    password: 'content of pw',
    tokenUrl: null,
    scope: null,
  });
});

test("never sends this cluster's credentials to the source", () => {
  assert.equal(resolve('--from a')?.sasl, null);
  const args = '--from a --from-sasl PLAIN --from-sasl-user u';
  assert.throws(() => resolve(args, { MOLDAU_SASL_PASSWORD: 'own' }), /MOLDAU_SOURCE_PASSWORD is not set/);
  assert.equal(resolve(args, { MOLDAU_SOURCE_PASSWORD: 'theirs' })?.sasl?.password, 'theirs');
});

test('rejects source options that would have no effect', () => {
  assert.equal(resolve(''), null);
  assert.throws(() => resolve('--from-tls'), /need --from/);
  assert.throws(() => resolve('--from a --from-oauth-url https://idp'), /needs --from-sasl OAUTHBEARER/);
  assert.throws(() => resolve('--from a --from-sasl-password-file pw'), /needs --from-sasl/);
});
