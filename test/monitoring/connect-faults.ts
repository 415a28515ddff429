// Faults of a sink that posts records to a web server.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { putConnector } from './connect-worker.ts';
import type { Fault } from './fault.ts';

export const CONNECT_FAULTS: readonly Fault[] = [
  destinationFault('destination-unavailable', 503, 'MoldauConnectorRetrying'),
  destinationFault('destination-rejects', 400, 'MoldauConnectorFailed'),
  {
    name: 'missing-topic',
    on: ['local'],
    job: 'connect',
    fullFormOnly: true,
    fires: ['MoldauConnectorStalled'],
    consequences: [],
    async inject(_, { kafka }, { worker }) {
      const config = { 'connector.class': 'webhook', topics: 'late', 'http.url': 'http://127.0.0.1:1/' };
      await putConnector(worker, 'early', config);
      return {
        labels: { MoldauConnectorStalled: { connector: 'early' } },
        remove: () => kafka.admin.topics.create({ topic: 'late' }),
      };
    },
  },
];

/** The destination of a new connector, which has the fault's name, responds with `status`. */
function destinationFault(name: string, status: number, alert: string): Fault {
  return {
    name,
    on: ['local'],
    job: 'connect',
    fullFormOnly: true,
    fires: [alert],
    consequences: [],
    async inject(deployment, _, { worker }) {
      let current = status;
      const server = createServer((_request, response) => {
        response.writeHead(current).end();
      });
      await once(server.listen(0, '127.0.0.1'), 'listening');
      const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
      await putConnector(worker, name, { 'connector.class': 'webhook', topics: 'requests', 'http.url': url });
      return {
        labels: { [alert]: { connector: name } },
        async remove() {
          current = 200;
          if (status < 500) await deployment.cli('connect', 'restart', name, '--worker', `http://${worker}`);
        },
      };
    },
  };
}
