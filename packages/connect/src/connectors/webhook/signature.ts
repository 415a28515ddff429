// Signs requests according to the Standard Webhooks specification, which has verification libraries in most
// languages:
//
//     webhook-id: clicks+0+17+42
//     webhook-timestamp: 1797768000
//     webhook-signature: v1,BASE64(HMAC-SHA256(id.timestamp.body))

import { createHmac } from 'node:crypto';

const MIN_KEY_BYTES = 16;

/**
 * Decodes the key in a secret such as `whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw`. Returns undefined if the
 * secret is malformed or too short.
 */
export function signingKey(secret: string): Buffer | undefined {
  const text = secret.replace(/^whsec_/, '');
  const key = Buffer.from(text, 'base64');
  return /^[A-Za-z0-9+/]+=*$/.test(text) && key.length >= MIN_KEY_BYTES ? key : undefined;
}

/**
 * Returns the timestamp and signature headers of a request.
 *
 * @param now milliseconds since the Unix epoch
 */
export function signatureHeaders(
  key: Buffer,
  id: string,
  body: string | Uint8Array,
  now: number,
): Record<string, string> {
  const seconds = Math.floor(now / 1000);
  const signature = createHmac('sha256', key).update(`${id}.${seconds}.`).update(body).digest('base64');
  return { 'webhook-timestamp': String(seconds), 'webhook-signature': `v1,${signature}` };
}
