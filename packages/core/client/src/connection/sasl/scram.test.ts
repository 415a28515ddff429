import assert from 'node:assert/strict';
import { createHash, createHmac, pbkdf2Sync } from 'node:crypto';
import { describe, it } from 'node:test';
import { SeededRandom } from '@moldau/runtime/simulated';
import fc from 'fast-check';
import { KafkaError } from '../../errors/kafka-error.ts';
import {
  parseServerFinal,
  parseServerFirst,
  SaltedPasswordCache,
  saslName,
  scram,
  type ScramHash,
  scramWithNonce,
} from './scram.ts';

const bytes = (text: string): Uint8Array => Buffer.from(text);
const text = (message: Uint8Array | undefined): string => Buffer.from(message ?? []).toString();

// RFC 7677, section 3.
const RFC = {
  nonce: 'rOprNGfwEbeRWgbNEkqO',
  first: 'n,,n=user,r=rOprNGfwEbeRWgbNEkqO',
  serverFirst: 'r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096',
  final:
    'c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=',
  serverFinal: 'v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=',
};

const rfc = () =>
  scramWithNonce('sha256', { username: 'user', password: 'pencil' }, RFC.nonce, new SaltedPasswordCache());

/** The server side, implemented from the RFC. */
function server(hash: ScramHash, password: string, iterations: number) {
  const salt = Buffer.from('0123456789abcdef');
  const size = hash === 'sha256' ? 32 : 64;
  const salted = pbkdf2Sync(password, salt, iterations, size, hash);
  const hmac = (key: Uint8Array, message: string) => createHmac(hash, key).update(message).digest();
  let first = '';
  let bare = '';
  return {
    first(message: string): string {
      bare = message.slice('n,,'.length);
      first = `r=${/r=([^,]+)/.exec(bare)![1]}SERVER,s=${salt.toString('base64')},i=${iterations}`;
      return first;
    },
    final(message: string): string | undefined {
      const [, without, proof] = /^(.*),p=(.*)$/.exec(message)!;
      const signed = `${bare},${first},${without}`;
      const stored = createHash(hash).update(hmac(salted, 'Client Key')).digest();
      const key = Buffer.from(proof!, 'base64').map((byte, at) => byte ^ hmac(stored, signed)[at]!);
      if (!createHash(hash).update(key).digest().equals(stored)) return undefined;
      return `v=${hmac(hmac(salted, 'Server Key'), signed).toString('base64')}`;
    },
  };
}

describe('SCRAM', () => {
  it('matches the example in RFC 7677', async () => {
    const exchange = rfc();
    assert.equal(text(exchange.first()), RFC.first);
    assert.equal(text(await exchange.next(bytes(RFC.serverFirst))), RFC.final);
    assert.equal(await exchange.next(bytes(RFC.serverFinal)), undefined);
  });

  for (const hash of ['sha256', 'sha512'] as const) {
    it(`authenticates with ${hash}, with special characters and a fresh nonce each time`, async () => {
      const random = new SeededRandom(7);
      const nonces = new Set<string>();
      for (const [username, password] of [
        ['alice', 'secret'],
        ['a,b=c', 'pässwörd, ='],
      ] as const) {
        const broker = server(hash, password, 4096);
        const exchange = scram(hash, { username, password }, random);
        const first = text(exchange.first());
        assert.ok(first.startsWith(`n,,n=${saslName(username)},r=`));
        nonces.add(first.split('r=')[1]!);
        const final = broker.final(text(await exchange.next(bytes(broker.first(first)))));
        assert.equal(await exchange.next(bytes(final!)), undefined);
      }
      assert.equal(nonces.size, 2);
    });
  }

  const invalidMessages: [string, string, RegExp][] = [
    ['a nonce that does not extend the client nonce', 'r=other,s=c2FsdA==,i=4096', /nonce/],
    ['a nonce without a server part', `r=${RFC.nonce},s=c2FsdA==,i=4096`, /nonce/],
    [
      'too few iterations',
      `r=${RFC.nonce}x,s=c2FsdA==,i=4095`,
      /4095 iterations.*iteration count in that range/,
    ],
    ['too many iterations', `r=${RFC.nonce}x,s=c2FsdA==,i=99999999`, /99999999 iterations/],
    ['a mandatory extension', `m=x,r=${RFC.nonce}x,s=c2FsdA==,i=4096`, /`r=` was expected/],
  ];
  for (const [description, message, error] of invalidMessages) {
    it(`rejects ${description}`, () =>
      assert.rejects(rfc().next(bytes(message)), { code: 'PROTOCOL_ERROR', message: error }));
  }

  it('fails on a wrong server signature or a server error', async () => {
    for (const [final, message] of [
      ['v=7rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=', /signature is wrong/],
      ['v=', /signature is wrong/],
      ['e=unknown-user', /unknown-user/],
    ] as const) {
      const exchange = rfc();
      await exchange.next(bytes(RFC.serverFirst));
      await assert.rejects(exchange.next(bytes(final)), { code: 'PROTOCOL_ERROR', message });
    }
  });

  it('parses or rejects any server message', () => {
    const chunk = fc.oneof(
      fc.constantFrom('r=', 's=', 'i=', 'v=', 'e=', ',', 'QUJD', '4096', '='),
      fc.string(),
    );
    fc.assert(
      fc.property(fc.array(chunk, { maxLength: 12 }), (chunks) => {
        for (const parse of [parseServerFirst, parseServerFinal]) {
          try {
            parse(chunks.join(''));
          } catch (error) {
            assert.ok(error instanceof KafkaError && error.code === 'PROTOCOL_ERROR');
          }
        }
      }),
      { numRuns: 1000 },
    );
  });
});
