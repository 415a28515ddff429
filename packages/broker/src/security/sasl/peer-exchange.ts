// The responder's side of the inter-broker handshake (see membership.ts).
import type { Random } from '@moldau/runtime';
import { BROKER_PRINCIPAL } from '../acls/access.ts';
import { refused, type Exchange, type Step } from './exchange.ts';
import { isProof, newNonce, proofOf, type Membership, type Talk } from './membership.ts';

const FIRST = /^([\w-]{1,100}) ([\w-]{16,100})$/;

/** @param binding returns the TLS channel binding, which is empty without TLS */
export function peerExchange(members: Membership, random: Random, binding: () => Uint8Array): Exchange {
  let begun: { readonly secret: string; readonly talk: Talk } | undefined;
  return {
    async next(message): Promise<Step> {
      const text = Buffer.from(message).toString('latin1');
      if (begun !== undefined)
        return isProof(text, 'asks', begun.secret, begun.talk)
          ? { kind: 'accepted', answer: Buffer.alloc(0), user: BROKER_PRINCIPAL }
          : refused();
      const [, id, nonce] = FIRST.exec(text) ?? [];
      const secret = id === undefined ? undefined : await members.secretOf(id);
      if (secret === undefined || nonce === undefined) return refused();
      const talk: Talk = { nonces: [nonce, newNonce(random)], binding: binding() };
      begun = { secret, talk };
      return {
        kind: 'challenge',
        answer: Buffer.from(`${talk.nonces[1]} ${proofOf('asked', secret, talk)}`),
      };
    },
  };
}
