// SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802, RFC 7677). The client proves that it knows the password, and the
// broker proves that it has the user's credentials. The password itself is never sent.
//
//   client-first:  n,,n=<user>,r=<client nonce>
//   server-first:  r=<client nonce + server nonce>,s=<salt>,i=<iterations>
//   client-final:  c=biws,r=<nonce>,p=<proof>
//   server-final:  v=<signature>           proves that the broker has the credentials
//
// Invariants:
// - The client rejects a server nonce that does not extend the client nonce.
// - The client rejects an iteration count that is low enough to allow brute-forcing the password, or high
//   enough to stall the client.
// - The client rejects a wrong server signature.

import type * as Crypto from 'node:crypto';
import { promisify } from 'node:util';
import type { Random } from '@moldau/runtime';
import { clientError, type KafkaError } from '../../errors/kafka-error.ts';
import type { SaslExchange } from './sasl-options.ts';

export interface ServerFirst {
  readonly nonce: string;
  readonly salt: Buffer;
  readonly iterations: number;
}

export type ScramHash = 'sha256' | 'sha512';

/** The lowest iteration count that the client accepts. RFC 7677 and Kafka require this minimum. */
const MIN_ITERATIONS = 4_096;
/**
 * The highest iteration count that the client accepts. PBKDF2 takes about one second at this count. Kafka
 * allows at most 16,384.
 */
const MAX_ITERATIONS = 1_000_000;
const NONCE_BYTES = 24;
/** The channel binding value: `n,,` in base64, which means no channel binding. */
const NO_CHANNEL_BINDING = 'biws';

export interface ScramOptions {
  readonly username: string;
  readonly password: string;
  readonly delegationToken?: boolean | undefined;
  /** Receives the salt of the user's stored credential. Not a public API: only the console sets it. */
  readonly onSalt?: ((salt: Buffer) => void) | undefined;
}

/**
 * Starts a SCRAM exchange.
 * @param passwords the cache of salted passwords. Its keys omit the password, so each password needs its own
 *   cache.
 */
export function scram(
  hash: ScramHash,
  options: ScramOptions,
  random: Random,
  passwords: SaltedPasswordCache = new SaltedPasswordCache(),
): SaslExchange {
  return scramWithNonce(hash, options, createNonce(random), passwords);
}

/**
 * Parses the server-first message. Extra attributes are ignored.
 *
 * @throws KafkaError PROTOCOL_ERROR
 */
export function parseServerFirst(message: string): ServerFirst {
  const [r, s, i, ...rest] = message.split(',');
  const nonce = attribute('r', r);
  const salt = base64(attribute('s', s));
  const iterations = attribute('i', i);
  if (!/^[\x21-\x2b\x2d-\x7e]+$/.test(nonce)) throw malformed('the nonce is not printable');
  if (salt.length === 0) throw malformed('the salt is empty');
  if (!/^[1-9][0-9]{0,8}$/.test(iterations)) throw malformed('the iteration count is invalid');
  if (rest.some((entry) => !/^[A-Za-z]=/.test(entry))) throw malformed('an extension is invalid');
  return { nonce, salt, iterations: Number(iterations) };
}

/**
 * Parses the server-final message, which is `v=<signature>` or `e=<error>`.
 * @throws KafkaError PROTOCOL_ERROR
 */
export function parseServerFinal(message: string): { signature: Buffer } | { error: string } {
  const [first] = message.split(',');
  if (first?.startsWith('e=') === true) return { error: first.slice(2) };
  return { signature: base64(attribute('v', first)) };
}

/** Escapes a user name for SCRAM. */
export function saslName(name: string): string {
  return name.replaceAll('=', '=3D').replaceAll(',', '=2C');
}

function attribute(letter: string, text: string | undefined): string {
  if (text?.startsWith(`${letter}=`) !== true) {
    throw malformed(
      `\`${letter}=\` was expected, got ${text === undefined ? 'nothing' : JSON.stringify(text.slice(0, 20))}`,
    );
  }
  return text.slice(2);
}

function base64(text: string): Buffer {
  if (!/^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/.test(text))
    throw malformed('a value is not valid base64');
  return Buffer.from(text, 'base64');
}

function malformed(reason: string): KafkaError {
  return clientError('PROTOCOL_ERROR', `malformed SCRAM message from the broker: ${reason}`);
}

/** Loads `node:crypto` lazily, because it uses 3 MB of memory and most clients do not need it. */
const crypto = (): typeof Crypto => process.getBuiltinModule('node:crypto');

/** Caches salted passwords, so that PBKDF2 does not run again for every connection. */
export class SaltedPasswordCache {
  readonly #known = new Map<string, Promise<Buffer>>();

  get(hash: ScramHash, password: string, salt: Buffer, iterations: number): Promise<Buffer> {
    const key = `${hash} ${iterations} ${salt.toString('base64')}`;
    let salted = this.#known.get(key);
    if (salted === undefined) {
      // One user needs only a few entries. The limit stops a malicious broker from growing the cache with new
      // salts.
      if (this.#known.size >= 16) this.#known.clear();
      salted = promisify(crypto().pbkdf2)(password, salt, iterations, hash === 'sha256' ? 32 : 64, hash);
      this.#known.set(key, salted);
    }
    return salted;
  }
}

/** Like `scram()`, but the caller supplies the client nonce. Tests use this to check the RFC test vectors. */
export function scramWithNonce(
  hash: ScramHash,
  { username, password, delegationToken = false, onSalt }: ScramOptions,
  nonce: string,
  passwords: SaltedPasswordCache,
): SaslExchange {
  // Kafka's extension for delegation tokens.
  const extension = delegationToken ? ',tokenauth=true' : '';
  const clientFirstBare = `n=${saslName(username)},r=${nonce}${extension}`;
  let expectedSignature: Buffer | undefined;
  let done = false;

  const prove = async (
    text: string,
    { nonce: combinedNonce, salt, iterations }: ServerFirst,
  ): Promise<Uint8Array> => {
    const salted = await passwords.get(hash, password, salt, iterations);
    const clientKey = hmac(hash, salted, 'Client Key');
    const storedKey = crypto().createHash(hash).update(clientKey).digest();
    const withoutProof = `c=${NO_CHANNEL_BINDING},r=${combinedNonce}`;
    const authMessage = `${clientFirstBare},${text},${withoutProof}`;
    const proof = xor(clientKey, hmac(hash, storedKey, authMessage));
    expectedSignature = hmac(hash, hmac(hash, salted, 'Server Key'), authMessage);
    return Buffer.from(`${withoutProof},p=${proof.toString('base64')}`);
  };

  return {
    first: () => Buffer.from(`n,,${clientFirstBare}`),
    async next(challenge) {
      const text = Buffer.from(challenge).toString('utf8');
      if (done)
        throw clientError('PROTOCOL_ERROR', 'the broker sent a SCRAM message after the exchange ended');
      if (expectedSignature === undefined) {
        const message = parseServerFirst(text);
        validateServerFirst(message, nonce);
        onSalt?.(message.salt);
        return prove(text, message);
      }
      done = true;
      checkSignature(parseServerFinal(text), expectedSignature);
      return undefined;
    },
  };
}

function validateServerFirst(message: ServerFirst, nonce: string): void {
  if (!message.nonce.startsWith(nonce) || message.nonce.length === nonce.length) {
    throw clientError('PROTOCOL_ERROR', "the broker's SCRAM nonce does not extend the client's nonce", {
      hint: 'This may be a man-in-the-middle attack.',
    });
  }
  const { iterations } = message;
  if (iterations < MIN_ITERATIONS || iterations > MAX_ITERATIONS) {
    throw clientError(
      'PROTOCOL_ERROR',
      `the broker requested ${iterations} iterations for SCRAM; the client accepts ${MIN_ITERATIONS} ` +
        `to ${MAX_ITERATIONS}`,
      { hint: "Reset the user's password with an iteration count in that range, such as 8192." },
    );
  }
}

function checkSignature(final: { signature: Buffer } | { error: string }, expectedSignature: Buffer): void {
  if ('error' in final) {
    throw clientError('PROTOCOL_ERROR', `the broker rejected SCRAM authentication: ${final.error}`);
  }
  if (
    final.signature.length !== expectedSignature.length ||
    !crypto().timingSafeEqual(final.signature, expectedSignature)
  ) {
    throw clientError(
      'PROTOCOL_ERROR',
      "the broker's SCRAM signature is wrong, so it does not have this user's credentials",
      {
        hint: 'This may be a man-in-the-middle attack.',
      },
    );
  }
}

function createNonce(random: Random): string {
  return Buffer.from(random.bytes(NONCE_BYTES)).toString('base64');
}

function hmac(hash: ScramHash, key: Uint8Array, text: string): Buffer {
  return crypto().createHmac(hash, key).update(text).digest();
}

function xor(first: Buffer, other: Buffer): Buffer {
  return Buffer.from(first.map((byte, index) => byte ^ other[index]!));
}
