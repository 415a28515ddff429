// HTTP Basic authentication for the REST API, with a single user.

import { createHash, timingSafeEqual } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { basicAuthHeader } from '../connectors/http-request.ts';
import { RestError } from './rest-error.ts';

export interface RestCredentials {
  readonly user: string;
  readonly password: string;
}

/**
 * Verifies the Authorization header in constant time.
 *
 * @throws RestError 401 if the credentials are missing or wrong
 */
export function authenticate(
  { user, password }: RestCredentials,
  { authorization = '' }: IncomingHttpHeaders,
): void {
  const digest = (text: string): Buffer => createHash('sha256').update(text).digest();
  if (!timingSafeEqual(digest(authorization), digest(basicAuthHeader(user, password)['authorization']!)))
    throw new RestError(401, 'User cannot access the resource.');
}
