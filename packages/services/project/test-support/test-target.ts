// Starts a broker, a registry and a worker in this process, and applies project files to them.

import type { TestContext } from 'node:test';
import { cdcConnectors } from '@moldau/cdc';
import { connect } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { startConnectWorker } from '@moldau/connect';
import type { Environment } from '@moldau/primitives/config';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { startBroker } from '@moldau/testing';
import { applyPlan, planProject, readProject, type Target } from '../src/index.ts';
import type { ConnectApi } from '../src/plan/change.ts';

/** @param paths what the worker's connectors may use */
export async function startTestTarget(
  t: TestContext,
  paths = ['archive', 'export', 'logs'],
  plugins = cdcConnectors,
) {
  const stack = new AsyncDisposableStack();
  t.after(() => stack.disposeAsync());
  const logger = createLogger(() => {});
  const broker = stack.use(await startBroker());
  const kafka = stack.use(connect({ brokers: broker.brokers, clientId: 'api', logger }));
  const registry = new RegistryClient({ url: broker.schemaRegistryUrl });
  const startWorker = async (): Promise<ConnectApi> => {
    const listen = { host: '127.0.0.1', port: 0 };
    const options = { kafka: { brokers: broker.brokers, logger }, listen, logger };
    const worker = await startConnectWorker({
      ...options,
      plugins,
      environment: { OWN: 'own' },
      allow: { env: ['OWN'], paths },
    });
    return restApi(stack.use(worker).address);
  };
  let api: Promise<ConnectApi> | undefined;
  const target: Target = { kafka, registry: async () => registry, connect: () => (api ??= startWorker()) };
  const plan = async (text: string, environment: Environment = {}) =>
    planProject(readProject('moldau.yaml', { text, environment }), target);
  const apply = async (text: string, environment?: Environment) => applyPlan(await plan(text, environment));
  return { kafka, registry, target, plan, apply };
}

function restApi(address: string): ConnectApi {
  return {
    async call(method, path, body) {
      const content = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
      const response = await fetch(`http://${address}${path}`, {
        method,
        ...(body !== undefined && content),
      });
      const result = JSON.parse((await response.text()) || '{}') as { message?: string };
      if (response.ok) return result;
      throw Object.assign(new Error(result.message), { status: response.status });
    },
  };
}
