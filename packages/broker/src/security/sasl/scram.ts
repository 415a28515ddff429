// SASL/SCRAM (RFC 5802, RFC 7677). The client and the broker prove that they know the password without
// sending it.
//
//   client: n,,n=USER,r=CNONCE                   broker: r=CNONCE+SNONCE,s=SALT,i=ITERATIONS
//   client: c=biws,r=CNONCE+SNONCE,p=PROOF       broker: v=SIGNATURE
//
// With the extension `tokenauth=true`, USER is a delegation token ID and the password is its HMAC (KIP-48).
// The client is then authenticated as the token's owner.
//
// Invariants: an unknown user gets a normal challenge with a stable fake salt, and fails only at the proof.
// This prevents user enumeration.
import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import type { DelegationToken } from '../../image/delegation-token.ts';
import type { ScramCredential } from '../../image/scram-credential.ts';
import type { TokenLogin } from '../tokens/token-logins.ts';
import { refused, type Exchange, type Step } from './exchange.ts';

export type ScramHash = 'sha256' | 'sha512';

export interface ScramUsers {
  /** Returns undefined if the user has no credential for this mechanism. */
  credential(user: string): ScramCredential | undefined;
  /** Resolves to undefined if the token does not exist or has expired. */
  token(id: string): Promise<TokenLogin | undefined>;
  /** Picks a real credential deterministically from `seed`. Returns undefined if there are none. */
  some(number: number): ScramCredential | undefined;
  /** A per-process secret from which fake salts are derived. */
  readonly pepper: Uint8Array;
}

const NAME = '(?:[^=,\\0]|=2C|=3D)+';
const PRINTABLE = '[\\x21-\\x2b\\x2d-\\x7e]+';
const FIRST = new RegExp(
  `^n,(?:a=(?<authorizationId>${NAME}))?,(?<bare>n=(?<user>${NAME}),r=(?<nonce>${PRINTABLE})(?<extensions>(?:,[A-Za-z]+=[^,]+)*))$`,
);
const BY_TOKEN = /,tokenauth=true(?:,|$)/i;
const FINAL = new RegExp(
  `^(?<withoutProof>c=(?<binding>[A-Za-z0-9+/=]+),r=(?<nonce>${PRINTABLE})(?:,[A-Za-z]+=[^,]+)*),p=(?<proof>[A-Za-z0-9+/=]+)$`,
);
/** The GS2 header, which must not request channel binding. */
const HEADER = /^n,(?:a=[^,]+)?,$/;
/** The defaults of our tools. Used for fake credentials if no real user exists. */
const USUAL_ITERATIONS = 4096;
const USUAL_SALT_BYTES = 20;

export function scramExchange(hash: ScramHash, users: ScramUsers, serverNonce: string): Exchange {
  let first: First | undefined;
  return {
    async next(message) {
      const text = Buffer.from(message).toString('utf8');
      if (first !== undefined) return finish(hash, first, text);
      first = await begin(hash, users, text, serverNonce);
      return first === undefined ? refused() : { kind: 'challenge', answer: Buffer.from(first.said) };
    },
  };
}

interface First {
  readonly user: string;
  /** Set for delegation token authentication. */
  readonly token: DelegationToken | undefined;
  readonly authorizationId: string | undefined;
  readonly bare: string;
  readonly said: string;
  readonly nonce: string;
  /** The combined nonce with the client nonce prepended again, as old librdkafka versions send it. */
  readonly repeatedNonce: string;
  /** Undefined for an unknown user. */
  readonly credential: ScramCredential | undefined;
  readonly storedKey: Buffer;
  readonly serverKey: Buffer;
}

async function begin(
  hash: ScramHash,
  users: ScramUsers,
  text: string,
  serverNonce: string,
): Promise<First | undefined> {
  const groups = FIRST.exec(text)?.groups;
  if (groups === undefined) return undefined;
  const { bare, nonce } = groups as { bare: string; nonce: string };
  const user = nameOf(groups['user'] as string);
  const byToken = BY_TOKEN.test(groups['extensions'] ?? '');
  const token = byToken ? await users.token(user) : undefined;
  const credential = byToken ? token?.credential : users.credential(user);
  const unknown = createHmac(hash, users.pepper).update(user).digest();
  const { salt, iterations } = credential ?? madeUp(users, unknown);
  const both = nonce + serverNonce;
  return {
    user,
    token: token?.token,
    authorizationId: groups['authorizationId'] === undefined ? undefined : nameOf(groups['authorizationId']),
    bare,
    said: `r=${both},s=${salt},i=${iterations}`,
    nonce: both,
    repeatedNonce: nonce + both,
    credential,
    storedKey: credential === undefined ? unknown : Buffer.from(credential.storedKey, 'base64'),
    serverKey: credential === undefined ? unknown : Buffer.from(credential.serverKey, 'base64'),
  };
}

/** Returns a salt and iteration count for an unknown user that resemble those of a real user. */
function madeUp(users: ScramUsers, seed: Buffer): Pick<ScramCredential, 'salt' | 'iterations'> {
  const model = users.some(seed.readUInt32BE());
  const outputLength = model === undefined ? USUAL_SALT_BYTES : Buffer.byteLength(model.salt, 'base64');
  const salt = createHash('shake256', { outputLength }).update(seed).digest('base64');
  return { salt, iterations: model?.iterations ?? USUAL_ITERATIONS };
}

function finish(hash: ScramHash, first: First, text: string): Step {
  const groups = FINAL.exec(text)?.groups as
    | Record<'withoutProof' | 'binding' | 'nonce' | 'proof', string>
    | undefined;
  // librdkafka before 2.6 prepends its own nonce a second time. That is safe to accept, because the server
  // nonce is complete and the proof covers what was sent. Kafka rejects it since 3.8.1, and accepted any
  // nonce before (CVE-2024-56128).
  if (groups === undefined || (groups.nonce !== first.nonce && groups.nonce !== first.repeatedNonce))
    return refused();
  if (!HEADER.test(Buffer.from(groups.binding, 'base64').toString('utf8'))) return refused();
  const signed = `${first.bare},${first.said},${groups.withoutProof}`;
  const signature = createHmac(hash, first.storedKey).update(signed).digest();
  const proof = Buffer.from(groups.proof, 'base64');
  if (proof.length !== signature.length) return refused();
  const clientKey = proof.map((byte, i) => byte ^ (signature[i] as number));
  const isHis = timingSafeEqual(createHash(hash).update(clientKey).digest(), first.storedKey);
  if (!isHis || first.credential === undefined) return refused();
  if (first.authorizationId !== undefined && first.authorizationId !== first.user)
    return refused(
      'Authentication failed: Client requested an authorization id that is different from username',
    );
  const answer = createHmac(hash, first.serverKey).update(signed).digest('base64');
  const { user, token, credential } = first;
  const accepted = { kind: 'accepted', answer: Buffer.from(`v=${answer}`) } as const;
  return token === undefined
    ? { ...accepted, user, credential }
    : { ...accepted, user: token.owner, untilMs: token.expiresMs, byToken: true, credential: token };
}

const nameOf = (encoded: string): string => encoded.replaceAll('=2C', ',').replaceAll('=3D', '=');
