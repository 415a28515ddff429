// A schema registry on one side of a mirror scenario. Each subject is named after its only schema.
import { RegistryServer } from '@moldau/registry/server';
import { createInThreadAnalyzer } from '@moldau/schemas/analyzer/in-thread-analyzer';
import type { Pair } from './pair.ts';
import type { Side } from './side.ts';

export function openRegistry({ world }: Pair, { brokers }: Side) {
  const server = new RegistryServer({
    connection: world.spawn('registry', brokers).connectOptions,
    topic: '_schemas',
    clock: world.clock,
    analyzer: createInThreadAnalyzer(),
    logger: { info() {}, warn() {}, error() {} },
  });
  const request = async (method: string, target: string, content?: object): Promise<unknown> => {
    const { body } = await server.handle({
      method,
      target,
      headers: { 'content-type': 'application/json' },
      body: Buffer.from(content === undefined ? '' : JSON.stringify(content)),
      caller: { user: undefined, clientAddress: '127.0.0.1' },
    });
    return JSON.parse(typeof body === 'string' ? body : [...body].join(''));
  };
  return {
    close: () => server.close(),
    restoreId: (type: string, id: number) =>
      request('POST', `/subjects/${type}/lost-ids`, { schema: `"${type}"`, id }),
    listSubjects: () => request('GET', '/subjects'),
    async deletePermanently(subject: string) {
      for (const query of ['', '?permanent=true']) await request('DELETE', `/subjects/${subject}${query}`);
    },
    register: async (type: string) =>
      ((await request('POST', `/subjects/${type}/versions`, { schema: `"${type}"` })) as { id: number }).id,
  };
}
