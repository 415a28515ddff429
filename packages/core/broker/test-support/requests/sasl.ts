// Client-side SASL helpers.
import { createHash, createHmac, pbkdf2Sync } from 'node:crypto';
import {
  newSaslAuthenticateRequest,
  saslAuthenticateRequest,
  saslAuthenticateResponse,
  type SaslAuthenticateResponse,
} from '@moldau/protocol/messages/sasl-authenticate';
import {
  saslHandshakeRequest,
  saslHandshakeResponse,
  type SaslHandshakeResponse,
} from '@moldau/protocol/messages/sasl-handshake';
import { sendRequest, type RequestSender } from './send-request.ts';

export const handshake = (client: RequestSender, mechanism: string): Promise<SaslHandshakeResponse> =>
  sendRequest(client, saslHandshakeRequest, saslHandshakeResponse, { mechanism });

export const authenticate = (client: RequestSender, message: string): Promise<SaslAuthenticateResponse> =>
  client.request(
    saslAuthenticateRequest,
    saslAuthenticateResponse,
    newSaslAuthenticateRequest({ authBytes: Buffer.from(message) }),
  );

/**
 * Computes the client-final message for a SCRAM challenge, and the server-final message to expect.
 *
 * @param bare the client-first message without its `n,,` header
 */
export function computeScramProof(
  bare: string,
  password: string,
  challenge: string,
  hash: 'sha256' | 'sha512' = 'sha256',
): { readonly proof: string; readonly verifier: string } {
  const [, nonce = '', salt = '', iterations = '4096'] = /^r=([^,]+),s=([^,]+),i=(\d+)/.exec(challenge) ?? [];
  const hmac = (key: Buffer, text: string): Buffer => createHmac(hash, key).update(text).digest();
  const salted = pbkdf2Sync(
    password,
    Buffer.from(salt, 'base64'),
    Number(iterations),
    hash === 'sha256' ? 32 : 64,
    hash,
  );
  const clientKey = hmac(salted, 'Client Key');
  const withoutProof = `c=biws,r=${nonce}`;
  const authMessage = `${bare},${challenge},${withoutProof}`;
  const signature = hmac(createHash(hash).update(clientKey).digest(), authMessage);
  const proof = Buffer.from(clientKey.map((byte, i) => byte ^ (signature[i] as number))).toString('base64');
  return {
    proof: `${withoutProof},p=${proof}`,
    verifier: `v=${hmac(hmac(salted, 'Server Key'), authMessage).toString('base64')}`,
  };
}

/**
 * Performs a complete SCRAM-SHA-256 authentication.
 *
 * @param extension appended after the nonce, for example `,tokenauth=true`
 */
export async function authenticateWithScram(
  client: RequestSender,
  user: string,
  password: string,
  extension = '',
): Promise<SaslAuthenticateResponse> {
  const bare = `n=${user},r=x${extension}`;
  await handshake(client, 'SCRAM-SHA-256');
  const { authBytes } = await authenticate(client, `n,,${bare}`);
  return await authenticate(
    client,
    computeScramProof(bare, password, Buffer.from(authBytes).toString()).proof,
  );
}
