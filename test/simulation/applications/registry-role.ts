// The schema registry, and the serdes that use it. The registry stores its schemas in the simulated brokers.
// Requests reach it without HTTP, after a simulated delay.
import { json, type Serde } from '@moldau/client';
import { SchemaRegistry } from '@moldau/registry';
import { RegistryServer } from '@moldau/registry/server';
import { createInThreadAnalyzer } from '@moldau/schemas/analyzer/in-thread-analyzer';
import type { ApplicationProcess } from '../application-process.ts';
import type { Application } from './deployment.ts';
import type { Plan } from './plan.ts';
import type { Order, RoleContext } from './roles.ts';

const ignore = (): void => {};

export class SimulatedRegistry {
  #running: { readonly server: RegistryServer; readonly process: ApplicationProcess } | undefined;

  /** The registry's role. Requests go to the process that has started last. */
  readonly start = ({ process, credentials }: Pick<RoleContext, 'process' | 'credentials'>): Application => {
    const server = new RegistryServer({
      connection: { ...process.connectOptions, ...credentials },
      topic: '_schemas',
      clock: process.runtime.clock,
      analyzer: createInThreadAnalyzer(),
      logger: { info: ignore, warn: ignore, error: ignore },
    });
    this.#running = { server, process };
    return { close: () => server.close() };
  };

  /** Returns the options that connect a client in `process` to the registry. */
  clientOptions(process: ApplicationProcess) {
    return {
      url: 'http://registry:8081',
      clock: process.runtime.clock,
      transport: async (url: string, init: RequestInit): Promise<Response> => {
        const response = await this.#handle(new URL(url), init);
        await process.sleep(1);
        return response;
      },
    };
  }

  /** Creates the serde of a process. Each `version` of the schema has a different description. */
  createSerde(format: Plan['format'], process: ApplicationProcess, version: number): Serde<Order> {
    if (format === 'json') return json<Order>();
    const registry = new SchemaRegistry(this.clientOptions(process));
    const doc = `version ${version}`;
    if (format === 'avro') {
      const schema = { type: 'record', name: 'Order', doc, fields: [{ name: 'id', type: 'int' }] };
      return registry.avro<Order>({ schema: JSON.stringify(schema) });
    }
    if (format === 'protobuf') {
      const schema = `syntax = "proto3"; message Order { int32 id = 1; reserved ${version + 2}; }`;
      return registry.protobuf<Order>({ schema });
    }
    const schema = { type: 'object', description: doc, properties: { id: { type: 'integer' } } };
    return registry.jsonSchema<Order>({ schema: JSON.stringify(schema) });
  }

  async #handle(
    { pathname, search }: URL,
    { method = 'GET', headers, body = '' }: RequestInit,
  ): Promise<Response> {
    if (this.#running === undefined) throw new Error('connection refused');
    const { server, process } = this.#running;
    await process.sleep(1);
    const response = await server.handle({
      method,
      target: pathname + search,
      headers: headers as Record<string, string>,
      body: Buffer.from(body as string),
      caller: { user: undefined, clientAddress: '127.0.0.1' },
    });
    const text = typeof response.body === 'string' ? response.body : [...response.body].join('');
    return new Response(text, { status: response.status });
  }
}
