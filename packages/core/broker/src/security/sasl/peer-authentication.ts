// Mutual authentication between the processes of a cluster, with no configured password. Each process has its
// own secret, which only cluster members can look up (metadata/postgres/sessions.ts). Both sides use the
// initiator's secret, which the responder looks up by ID.
//
//   initiator:  ID NONCE
//   responder:  NONCE PROOF("asked")
//   initiator:  PROOF("asks")
//
//   PROOF(role) = HMAC(secret, role + both nonces + TLS channel binding)
//
// The role "asks" is the initiator, and "asked" is the responder.
//
// A process's Connect worker has the ID `connect_ID` and a secret that is derived from that of the process.
// It gets a principal of its own, so quotas, schema validation and the fence apply to it.
//
// Invariants:
// - The secret is never sent, and both sides prove that they know it.
// - Over TLS, a proof is valid only on its own connection, so brokers need not verify each other's
//   certificates.
import { createHmac, timingSafeEqual } from 'node:crypto';
import { BUILT_IN_CONNECT } from '@moldau/protocol';
import type { Random } from '@moldau/runtime';
import { BROKER_PRINCIPAL } from '../acls/access-control.ts';
import { rejected, type SaslExchange, type SaslStep } from './exchange.ts';

/** The SASL mechanism name. It is not advertised to clients. */
export const PEER_MECHANISM = 'MOLDAU-PEER';
const NONCE_BYTES = 24;
const WORKER_PREFIX = 'connect_';

/** This process's identity in the cluster. */
export interface Membership {
  /** The member ID. It changes each time the process joins the cluster. */
  readonly id: string;
  readonly secret: string;
  /** Resolves to another process's secret, to undefined for an unknown ID, or to null if the lookup fails. */
  readonly findSecret: (id: string) => Promise<string | undefined | null>;
}

export const newNonce = (random: Random): string =>
  Buffer.from(random.bytes(NONCE_BYTES)).toString('base64url');

export interface PeerHandshake {
  /** The initiator's nonce, then the responder's. */
  readonly nonces: readonly [string, string];
  /** The TLS channel binding (see `TlsPeer`). Empty without TLS. */
  readonly binding: Uint8Array;
}

/**
 * Computes one side's proof that it knows the secret. The role strings are part of the wire protocol: `asks`
 * is the initiator and `asked` is the responder.
 */
export function computePeerProof(
  role: 'asks' | 'asked',
  secret: string,
  { nonces, binding }: PeerHandshake,
): string {
  return createHmac('sha256', secret)
    .update([role, ...nonces, ''].join(' '))
    .update(binding)
    .digest('base64url');
}

export function verifyPeerProof(
  proof: string,
  role: 'asks' | 'asked',
  secret: string,
  handshake: PeerHandshake,
): boolean {
  const [actual, expected] = [Buffer.from(proof), Buffer.from(computePeerProof(role, secret, handshake))];
  return actual.length === expected.length && timingSafeEqual(actual, expected);
}

/** Derives the credentials of a process's Connect worker. A single node has the empty ID. */
export function toWorkerCredentials({ id, secret }: Pick<Membership, 'id' | 'secret'>) {
  return {
    id: `${WORKER_PREFIX}${id}`,
    secret: createHmac('sha256', secret).update('connect worker').digest('base64url'),
  };
}

/** Returns the lookup of a single node, whose only peer is its Connect worker. No initiator has its ID. */
export function singleNodeMembership(secret: string): Pick<Membership, 'findSecret'> {
  return { findSecret: async (id) => (id === '' ? secret : undefined) };
}

async function findWorkerSecret(
  membership: Pick<Membership, 'findSecret'>,
  workerId: string,
): ReturnType<Membership['findSecret']> {
  const id = workerId.slice(WORKER_PREFIX.length);
  const secret = await membership.findSecret(id);
  return typeof secret === 'string' ? toWorkerCredentials({ id, secret }).secret : secret;
}

const FIRST_MESSAGE = /^([\w-]{1,100}) ([\w-]{16,100})$/;

/**
 * Creates the responder's side of the handshake.
 *
 * @param binding returns the TLS channel binding, which is empty without TLS
 */
export function peerExchange(
  membership: Pick<Membership, 'findSecret'>,
  random: Random,
  binding: () => Uint8Array,
): SaslExchange {
  let pendingChallenge: { readonly secret: string; readonly handshake: PeerHandshake } | undefined;
  let user = BROKER_PRINCIPAL;
  return {
    async next(message): Promise<SaslStep> {
      const text = Buffer.from(message).toString('latin1');
      if (pendingChallenge !== undefined)
        return verifyPeerProof(text, 'asks', pendingChallenge.secret, pendingChallenge.handshake)
          ? { kind: 'accepted', response: Buffer.alloc(0), user }
          : rejected();
      const [, id, nonce] = FIRST_MESSAGE.exec(text) ?? [];
      if (id === undefined) return rejected();
      const isWorker = id.startsWith(WORKER_PREFIX);
      const secret = await (isWorker ? findWorkerSecret(membership, id) : membership.findSecret(id));
      if (secret === null)
        return { kind: 'rejected', reason: 'The broker cannot reach PostgreSQL.', isUnverified: true };
      if (secret === undefined || nonce === undefined) return rejected();
      const handshake: PeerHandshake = { nonces: [nonce, newNonce(random)], binding: binding() };
      pendingChallenge = { secret, handshake };
      user = isWorker ? BUILT_IN_CONNECT.user : BROKER_PRINCIPAL;
      return {
        kind: 'challenge',
        response: Buffer.from(`${handshake.nonces[1]} ${computePeerProof('asked', secret, handshake)}`),
      };
    },
  };
}
