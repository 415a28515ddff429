// SASL/SCRAM (RFC 5802, RFC 7677). The client and the broker authenticate each other without sending the
// password.
//   client: n,,n=USER,r=CNONCE                   broker: r=CNONCE+SNONCE,s=SALT,i=ITERATIONS
//   client: c=biws,r=CNONCE+SNONCE,p=PROOF       broker: v=SIGNATURE
// With the extension `tokenauth=true`, USER is a delegation token ID and the password is the token's HMAC
// (KIP-48). The client is then authenticated as the token's owner.
// Invariant: an unknown user gets a normal challenge with a stable fake salt, and is rejected only when the
// proof is checked. This prevents user enumeration.
import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import type { DelegationToken, ScramCredential } from '../../metadata-image/credentials.ts';
import type { TokenCredential } from '../tokens/token-credentials.ts';
import { rejected, type SaslExchange, type SaslStep } from './exchange.ts';

export type ScramHash = 'sha256' | 'sha512';

export interface ScramUsers {
  /** Returns undefined if the user has no credential for this mechanism. */
  findCredential(user: string): ScramCredential | undefined;
  /** Resolves to undefined if the token does not exist or has expired. */
  findToken(id: string): Promise<TokenCredential | undefined>;
  /** Picks a real credential deterministically from `seed`. Returns undefined if there are none. */
  sampleCredential(seed: number): ScramCredential | undefined;
  /** A per-process secret from which fake salts are derived. */
  readonly pepper: Uint8Array;
}

const NAME = '(?:[^=,\\0]|=2C|=3D)+';
const PRINTABLE = '[\\x21-\\x2b\\x2d-\\x7e]+';
const CLIENT_FIRST = new RegExp(
  `^n,(?:a=(?<authorizationId>${NAME}))?,(?<bare>n=(?<user>${NAME}),r=(?<nonce>${PRINTABLE})(?<extensions>(?:,[A-Za-z]+=[^,]+)*))$`,
);
const TOKEN_AUTH_EXTENSION = /,tokenauth=true(?:,|$)/i;
const CLIENT_FINAL = new RegExp(
  `^(?<withoutProof>c=(?<binding>[A-Za-z0-9+/=]+),r=(?<nonce>${PRINTABLE})(?:,[A-Za-z]+=[^,]+)*),p=(?<proof>[A-Za-z0-9+/=]+)$`,
);
/** The GS2 header, which must not request channel binding. */
const GS2_HEADER = /^n,(?:a=[^,]+)?,$/;
/** The iteration count and salt length of a fake credential when there is no real user to copy them from. */
const DEFAULT_ITERATIONS = 4096;
const DEFAULT_SALT_BYTES = 20;

export function scramExchange(hash: ScramHash, users: ScramUsers, serverNonce: string): SaslExchange {
  let state: ScramState | undefined;
  return {
    async next(message) {
      const text = Buffer.from(message).toString('utf8');
      if (state !== undefined) return handleClientFinal(hash, state, text);
      state = await handleClientFirst(hash, users, text, serverNonce);
      return state === undefined
        ? rejected()
        : { kind: 'challenge', response: Buffer.from(state.serverFirst) };
    },
  };
}

interface ScramState {
  readonly user: string;
  /** The delegation token, if the client authenticates with one. */
  readonly token: DelegationToken | undefined;
  readonly authorizationId: string | undefined;
  /** The client's first message without its GS2 header (`client-first-message-bare` in RFC 5802). */
  readonly bare: string;
  readonly serverFirst: string;
  readonly nonce: string;
  /**
   * The combined nonce with a second copy of the client nonce in front. Old librdkafka versions send this
   * form.
   */
  readonly repeatedNonce: string;
  /** The stored credential, or undefined for an unknown user. */
  readonly credential: ScramCredential | undefined;
  readonly storedKey: Buffer;
  readonly serverKey: Buffer;
}

async function handleClientFirst(
  hash: ScramHash,
  users: ScramUsers,
  text: string,
  serverNonce: string,
): Promise<ScramState | undefined> {
  const groups = CLIENT_FIRST.exec(text)?.groups;
  if (groups === undefined) return undefined;
  const { bare, nonce } = groups as { bare: string; nonce: string };
  const user = decodeSaslName(groups['user'] as string);
  const isTokenAuth = TOKEN_AUTH_EXTENSION.test(groups['extensions'] ?? '');
  const token = isTokenAuth ? await users.findToken(user) : undefined;
  const credential = isTokenAuth ? token?.credential : users.findCredential(user);
  const fakeKey = createHmac(hash, users.pepper).update(user).digest();
  const { salt, iterations } = credential ?? fakeSalting(users, fakeKey);
  const combinedNonce = nonce + serverNonce;
  return {
    user,
    token: token?.token,
    authorizationId:
      groups['authorizationId'] === undefined ? undefined : decodeSaslName(groups['authorizationId']),
    bare,
    serverFirst: `r=${combinedNonce},s=${salt},i=${iterations}`,
    nonce: combinedNonce,
    repeatedNonce: nonce + combinedNonce,
    credential,
    storedKey: credential === undefined ? fakeKey : Buffer.from(credential.storedKey, 'base64'),
    serverKey: credential === undefined ? fakeKey : Buffer.from(credential.serverKey, 'base64'),
  };
}

/** Returns a salt and iteration count for an unknown user that resemble those of a real user. */
function fakeSalting(users: ScramUsers, seed: Buffer): Pick<ScramCredential, 'salt' | 'iterations'> {
  const sample = users.sampleCredential(seed.readUInt32BE());
  const outputLength = sample === undefined ? DEFAULT_SALT_BYTES : Buffer.byteLength(sample.salt, 'base64');
  const salt = createHash('shake256', { outputLength }).update(seed).digest('base64');
  return { salt, iterations: sample?.iterations ?? DEFAULT_ITERATIONS };
}

function handleClientFinal(hash: ScramHash, state: ScramState, text: string): SaslStep {
  const groups = CLIENT_FINAL.exec(text)?.groups as
    | Record<'withoutProof' | 'binding' | 'nonce' | 'proof', string>
    | undefined;
  // librdkafka before 2.6 prepends the client nonce a second time. That is safe to accept, because the
  // message still contains the full server nonce, and the proof covers the nonce in the message. Kafka has
  // rejected the repeated nonce since 3.8.1. Earlier Kafka versions accepted any nonce (CVE-2024-56128).
  if (groups === undefined || (groups.nonce !== state.nonce && groups.nonce !== state.repeatedNonce))
    return rejected();
  if (!GS2_HEADER.test(Buffer.from(groups.binding, 'base64').toString('utf8'))) return rejected();
  const authMessage = `${state.bare},${state.serverFirst},${groups.withoutProof}`;
  const signature = createHmac(hash, state.storedKey).update(authMessage).digest();
  const proof = Buffer.from(groups.proof, 'base64');
  if (proof.length !== signature.length) return rejected();
  const clientKey = proof.map((byte, i) => byte ^ (signature[i] as number));
  const isProofValid = timingSafeEqual(createHash(hash).update(clientKey).digest(), state.storedKey);
  if (!isProofValid || state.credential === undefined) return rejected();
  if (state.authorizationId !== undefined && state.authorizationId !== state.user)
    return rejected(
      'Authentication failed: Client requested an authorization id that is different from username',
    );
  const serverSignature = createHmac(hash, state.serverKey).update(authMessage).digest('base64');
  const { user, token, credential } = state;
  const accepted = { kind: 'accepted', response: Buffer.from(`v=${serverSignature}`) } as const;
  return token === undefined
    ? { ...accepted, user, credential }
    : {
        ...accepted,
        user: token.owner,
        expiresAtMs: token.expiresMs,
        usesDelegationToken: true,
        credential: token,
      };
}

const decodeSaslName = (encoded: string): string => encoded.replaceAll('=2C', ',').replaceAll('=3D', '=');
