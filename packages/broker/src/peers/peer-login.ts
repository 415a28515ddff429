// The client side of SASL authentication between broker processes (see security/sasl/membership.ts).
import type { Codec } from '@moldau/protocol';
import {
  newSaslAuthenticateRequest,
  saslAuthenticateRequest,
  saslAuthenticateResponse,
} from '@moldau/protocol/generated/sasl-authenticate.ts';
import {
  newSaslHandshakeRequest,
  saslHandshakeRequest,
  saslHandshakeResponse,
} from '@moldau/protocol/generated/sasl-handshake.ts';
import type { Random } from '@moldau/runtime';
import { isProof, newNonce, PEER_MECHANISM, proofOf, type Membership } from '../security/sasl/membership.ts';

export type Ask = <Request, Response>(
  request: Codec<Request>,
  response: Codec<Response>,
  message: Request,
) => Promise<Response>;

/** Authenticates both sides. Rejects if either side cannot prove that it belongs to the cluster. */
export async function logInToPeer(
  ask: Ask,
  { id, secret }: Membership,
  random: Random,
  binding: Uint8Array,
): Promise<void> {
  const handshake = newSaslHandshakeRequest({ mechanism: PEER_MECHANISM });
  const { errorCode } = await ask(saslHandshakeRequest, saslHandshakeResponse, handshake);
  if (errorCode !== 0) throw new Error('peer authentication failed: the peer does not support the cluster\'s SASL mechanism');
  const say = async (message: string): Promise<string> => {
    const request = newSaslAuthenticateRequest({ authBytes: Buffer.from(message) });
    const answer = await ask(saslAuthenticateRequest, saslAuthenticateResponse, request);
    if (answer.errorCode !== 0) throw new Error('peer authentication failed: the peer rejected this process\'s cluster credentials');
    return Buffer.from(answer.authBytes).toString('latin1');
  };
  const nonce = newNonce(random);
  const [theirs = '', proof = ''] = (await say(`${id} ${nonce}`)).split(' ');
  const talk = { nonces: [nonce, theirs] as const, binding };
  if (!isProof(proof, 'asked', secret, talk)) throw new Error('peer authentication failed: the peer did not prove that it belongs to this cluster');
  await say(proofOf('asks', secret, talk));
}
