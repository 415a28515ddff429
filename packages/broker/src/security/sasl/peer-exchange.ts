// The responder's side of the inter-broker handshake (see membership.ts).
import type { Random } from '@moldau/runtime';
import { BROKER_PRINCIPAL } from '../acls/access-control.ts';
import { rejected, type SaslExchange, type SaslStep } from './exchange.ts';
import {
  verifyPeerProof,
  newNonce,
  computePeerProof,
  type Membership,
  type PeerHandshake,
} from './peer-authentication.ts';

const FIRST_MESSAGE = /^([\w-]{1,100}) ([\w-]{16,100})$/;

/** @param binding returns the TLS channel binding, which is empty without TLS */
export function peerExchange(
  membership: Membership,
  random: Random,
  binding: () => Uint8Array,
): SaslExchange {
  let started: { readonly secret: string; readonly handshake: PeerHandshake } | undefined;
  return {
    async next(message): Promise<SaslStep> {
      const text = Buffer.from(message).toString('latin1');
      if (started !== undefined)
        return verifyPeerProof(text, 'asks', started.secret, started.handshake)
          ? { kind: 'accepted', response: Buffer.alloc(0), user: BROKER_PRINCIPAL }
          : rejected();
      const [, id, nonce] = FIRST_MESSAGE.exec(text) ?? [];
      const secret = id === undefined ? undefined : await membership.findSecret(id);
      if (secret === undefined || nonce === undefined) return rejected();
      const handshake: PeerHandshake = { nonces: [nonce, newNonce(random)], binding: binding() };
      started = { secret, handshake };
      return {
        kind: 'challenge',
        response: Buffer.from(`${handshake.nonces[1]} ${computePeerProof('asked', secret, handshake)}`),
      };
    },
  };
}
