// HTTP Basic authentication for the REST API, with a single user.

import { createHash, timingSafeEqual } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { basicLogin } from '../connectors/http-request.ts';
import { RestError } from './rest-error.ts';

export interface RestLogin {
  readonly user: string;
  readonly password: string;
}

/**
 * Verifies the Authorization header in constant time.
 *
 * @throws RestError 401 if the credentials are missing or wrong
 */
export function expectLogin(
  { user, password }: RestLogin,
  { authorization = '' }: IncomingHttpHeaders,
): void {
  const digest = (text: string): Buffer => createHash('sha256').update(text).digest();
  if (!timingSafeEqual(digest(authorization), digest(basicLogin(user, password)['authorization']!)))
    throw new RestError(401, 'User cannot access the resource.');
}
