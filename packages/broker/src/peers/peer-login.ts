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
import { verifyPeerProof, newNonce, PEER_MECHANISM, computePeerProof, type Membership } from '../security/sasl/membership.ts';

export type SendRequest = <Request, Response>(
  request: Codec<Request>,
  response: Codec<Response>,
  message: Request,
) => Promise<Response>;

/** Authenticates both sides. Rejects if either side cannot prove that it belongs to the cluster. */
export async function authenticateToPeer(
  send: SendRequest,
  { id, secret }: Membership,
  random: Random,
  binding: Uint8Array,
): Promise<void> {
  const handshake = newSaslHandshakeRequest({ mechanism: PEER_MECHANISM });
  const { errorCode } = await send(saslHandshakeRequest, saslHandshakeResponse, handshake);
  if (errorCode !== 0) throw new Error('peer authentication failed: the peer does not support the cluster\'s SASL mechanism');
  const exchange = async (message: string): Promise<string> => {
    const request = newSaslAuthenticateRequest({ authBytes: Buffer.from(message) });
    const response = await send(saslAuthenticateRequest, saslAuthenticateResponse, request);
    if (response.errorCode !== 0) throw new Error('peer authentication failed: the peer rejected this process\'s cluster credentials');
    return Buffer.from(response.authBytes).toString('latin1');
  };
  const nonce = newNonce(random);
  const [peerNonce = '', proof = ''] = (await exchange(`${id} ${nonce}`)).split(' ');
  const transcript = { nonces: [nonce, peerNonce] as const, binding };
  if (!verifyPeerProof(proof, 'asked', secret, transcript)) throw new Error('peer authentication failed: the peer did not prove that it belongs to this cluster');
  await exchange(computePeerProof('asks', secret, transcript));
}
