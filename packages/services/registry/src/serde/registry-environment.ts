// Finds the registry of a `SchemaRegistry` that has no `url`, from the environment variables of the CLI.
//
// Invariant: the local registry is chosen only for the local brokers, and it gets no credentials of Kafka.

import { MoldauError } from '@moldau/primitives';
import type { Environment } from '@moldau/primitives/config';
import {
  areLocalBrokers,
  connectionVariables,
  loadConnection,
  LOCAL_REGISTRY_URL,
  registryVariables,
  requireVariable,
} from '@moldau/runtime/node/connection-variables';
import { withKafkaCredentials } from '@moldau/schemas/client/kafka-credentials';
import type { RegistryClientOptions } from '@moldau/schemas/client/registry-client';

/**
 * Adds the URL to `options`, and the credentials unless they have some.
 *
 * @throws MoldauError INVALID_ARGUMENT
 */
export function withRegistryEnvironment(
  options: Partial<RegistryClientOptions> & { readonly kafka?: unknown },
  environment: Environment,
): RegistryClientOptions {
  const named = registryVariables(environment);
  if (named === undefined) {
    if (options.kafka === undefined && areLocalBrokers(connectionVariables(environment).brokers))
      return { ...options, url: LOCAL_REGISTRY_URL };
    throw new MoldauError(
      'INVALID_ARGUMENT',
      'The schema registry URL is missing. Pass { url: "http://HOST:PORT" }, or set MOLDAU_SCHEMA_REGISTRY_URL.',
    );
  }
  const located = { ...options, url: named.url };
  if ((options.auth ?? options.kafka) !== undefined || (named.auth ?? named.user) === undefined)
    return located;
  if (named.auth === 'kafka') return withKafkaCredentials(located, loadConnection(environment));
  const password = requireVariable(environment, 'MOLDAU_SCHEMA_REGISTRY_PASSWORD');
  if (named.auth === 'bearer') return { ...located, auth: { token: password } };
  const username = requireVariable(environment, 'MOLDAU_SCHEMA_REGISTRY_USER');
  return { ...located, auth: { username, password } };
}
