// Finds the credentials of a request, and leases the Kafka client that is authenticated with them.
//
// Invariant: the console verifies no password or token itself. The cluster does.
import type { ConnectOptions } from '@moldau/client';
import { parseAuthorization } from '@moldau/http';
import type { Clock } from '@moldau/runtime';
import type { Context } from 'hono';
import { ApiError } from '../api-error.ts';
import { type ClientLease, ClientPool } from './client-pool.ts';

export interface LoginOptions {
  /** The SASL mechanisms that the cluster offers. */
  readonly mechanisms: readonly string[];
}

export class Authenticator {
  readonly #pool: ClientPool;
  readonly #login: LoginOptions | undefined;

  constructor(connection: ConnectOptions, login: LoginOptions | undefined, clock: Clock) {
    this.#pool = new ClientPool(connection, login?.mechanisms ?? [], clock);
    this.#login = login;
  }

  /** @throws ApiError 401 if the credentials are missing or wrong */
  async authenticate(c: Context): Promise<ClientLease & { readonly user?: string }> {
    if (this.#login === undefined) return this.#pool.acquire(undefined);
    const credentials = parseAuthorization(c.req.header('authorization'));
    if (credentials === undefined)
      throw new ApiError(401, 'UNAUTHENTICATED', 'Log in, or send Basic or Bearer credentials.');
    const lease = await this.#pool.acquire(credentials);
    return credentials.scheme === 'basic' ? { ...lease, user: credentials.user } : lease;
  }

  close(): Promise<void> {
    return this.#pool.close();
  }
}
