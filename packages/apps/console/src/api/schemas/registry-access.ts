// Creates the schema registry client of a request.
//
//   built-in registry   the user's own credentials          the registry applies the user's ACLs
//   external registry   the credentials in the URL, if any   the console checks the user's cluster ACLs
//
// Invariants:
// - The URL comes from the operator, never from a request.
// - A user's credentials are sent only to the built-in registry.
import { RegistryClient, type RegistryClientOptions } from '@moldau/schemas/client/registry-client';
import { ApiError } from '../api-error.ts';
import type { ApiEnv } from '../endpoint.ts';

export interface RegistryOptions {
  /** The URL of an external registry may contain `user:password@`. */
  readonly url: string;
  /** True if the registry has the cluster's users and ACLs. Default: false. */
  readonly isBuiltIn?: boolean;
  /** Options for an `https` URL, such as `ca`. Default: Node's defaults. */
  readonly tls?: RegistryClientOptions['tls'];
}

/** The first request also waits until the registry has read its topic and started its analyzer. */
const TIMEOUT_MS = 30_000;

type Variables = ApiEnv['Variables'];

/**
 * Returns a client without checking the user's access to an external registry.
 *
 * @param signal undefined for a result that other requests also wait for
 */
export function createRegistryClient(
  { url, tls, isBuiltIn = false }: RegistryOptions,
  { credentials, clock }: Variables,
  signal: AbortSignal | undefined,
  requestTimeout = TIMEOUT_MS,
): RegistryClient {
  const own = isBuiltIn ? credentials : undefined;
  const auth =
    own?.scheme === 'basic' ? { username: own.user, password: own.password } : own && { token: own.token };
  return new RegistryClient({ url, tls, auth, clock, signal, requestTimeout });
}

/**
 * Returns a client with which the user may view or change schemas.
 *
 * @throws ApiError 501 if there is no registry, or 403 if the user may not use the external registry
 */
export async function openRegistry(
  options: RegistryOptions | undefined,
  context: Variables,
  purpose: 'view' | 'change',
): Promise<RegistryClient> {
  if (options === undefined)
    throw new ApiError(
      501,
      'SCHEMA_REGISTRY_NOT_CONFIGURED',
      'The console has no schema registry. Pass --schema-registry-url to "moldau console".',
    );
  if (options.isBuiltIn !== true) {
    const { authorizedOperations = [] } = await context.kafka.admin.cluster.describe({
      ...context.call,
      authorizedOperations: true,
    });
    const required = purpose === 'view' ? 'describe' : 'alter';
    if (!authorizedOperations.includes(required))
      throw new ApiError(
        403,
        'CLUSTER_AUTHORIZATION_FAILED',
        `To ${purpose} the schemas of an external registry, you need ${required.toUpperCase()} on the cluster.`,
      );
  }
  return createRegistryClient(options, context, context.call.signal);
}
