// Applies project files to a simulated cluster with SCRAM and ACLs, and logs in with their env files.
import { parseEnv } from 'node:util';
import type { ConnectOptions } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { applyPlan, planProject, readProject, type Target } from '@moldau/project';
import { loadConnection } from '@moldau/runtime/node/connection-variables';
import { loadAdminModules } from '../admin-modules.ts';
import { useSynchronousCrypto } from '../synchronous-crypto.ts';
import { simulate, type World } from '../world.ts';

export const SECURE = [
  'listeners=SASL_PLAINTEXT://:9092',
  'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512',
  'listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.' +
    'PlainLoginModule required user_operator="secret";',
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users=User:operator;User:root',
];
const OPERATOR = { mechanism: 'PLAIN', username: 'operator', password: 'secret' } as const;

export type SecuredProject = ReturnType<typeof openSecuredProject>;

export function openSecuredProject(
  world: World,
  files = new Map<string, string>(),
  host = world.spawn(),
  sasl: NonNullable<ConnectOptions['sasl']> = OPERATOR,
) {
  const connection = { ...host.connectOptions, sasl, logger: createLogger(() => {}) };
  const kafka = host.connect(connection);
  const unused = () => Promise.reject(new Error('the simulation has no HTTP'));
  const target: Target = { kafka, registry: unused, connect: unused, services: { connection, files } };
  const plan = async (text: string) => planProject(readProject('moldau.yaml', { text }), target);
  return {
    world,
    kafka,
    files,
    target,
    plan,
    apply: async (text: string) => applyPlan(await plan(text)),
    logIn: (service: string, options?: Partial<ConnectOptions>) =>
      world.connect({ ...loadConnection(parseEnv(files.get(`${service}.env`)!)), ...options }),
  };
}

export async function simulateProject<T>(body: (project: SecuredProject) => Promise<T>): Promise<T> {
  await loadAdminModules();
  using _ = useSynchronousCrypto();
  return await simulate({ config: SECURE }, (world) => body(openSecuredProject(world)));
}
