// Applies a project file to a test broker, as `moldau apply` would.
//
// Invariants:
// - Connectors are left out only if the test says so.
// - No file is written, and none of the project's secrets is needed.
import { randomUUID } from 'node:crypto';
import { connect } from '@moldau/client';
import { MoldauError } from '@moldau/primitives';
import { applyPlan, planProject, readProject } from '@moldau/project';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import type { TestConnection } from './test-security.ts';

/**
 * Returns the password of each service.
 * @throws MoldauError INVALID_PROJECT or INVALID_ARGUMENT
 */
export async function applyProject(
  broker: { readonly connection: TestConnection; readonly schemaRegistryUrl: string },
  file: string,
  skipConnectors: boolean,
): Promise<ReadonlyMap<string, string>> {
  const project = readProject(file, { skipSecrets: true });
  const connectors = project.connectors.filter(({ absent }) => !absent).map(({ name }) => name);
  const noWorker = new MoldauError(
    'INVALID_ARGUMENT',
    `${file} has connectors (${connectors.join(', ')}), which the test broker does not run. ` +
      'Pass `skipConnectors: true` to apply the rest of the file',
  );
  if (connectors.length > 0 && !skipConnectors) throw noWorker;
  const services = project.services.map((service) => ({ ...service, password: randomUUID() }));
  const { connection } = broker;
  const { tls, sasl } = connection;
  const auth = sasl && { username: sasl.username, password: sasl.password };
  await using kafka = connect(connection);
  const target = {
    kafka,
    registry: async () => new RegistryClient({ url: broker.schemaRegistryUrl, tls, auth }),
    connect: () => Promise.reject(noWorker),
    services: { connection },
  };
  await applyPlan(await planProject({ ...project, services, connectors: [] }, target));
  return new Map(services.map(({ name, password }) => [name, password]));
}
