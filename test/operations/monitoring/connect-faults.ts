// Faults of a sink that posts records to a web server, of a collector, and of a PostgreSQL source.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { eventually } from '@moldau/runtime/test-support';
import { PostgresServer } from '../../harness/postgres-server.ts';
import { putConnector } from './connect-worker.ts';
import type { Fault } from './fault.ts';

export const CONNECT_FAULTS: readonly Fault[] = [
  destinationFault('destination-unavailable', 503, 'MoldauConnectorStalled'),
  destinationFault('destination-rejects', 401, 'MoldauConnectorFailed', { 'max.retries': '0' }),
  // The default would also stall the sink, because all its records are rejected.
  destinationFault('records-rejected', 400, 'MoldauConnectorDeadLetters', {
    'errors.tolerance': 'all',
  }),
  {
    name: 'missing-topic',
    on: ['local'],
    job: 'connect',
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
  {
    name: 'unlisted-origin',
    on: ['local'],
    job: 'connect',
    fires: ['MoldauCollectorRefusesEvents'],
    consequences: [],
    async inject(_deployment, _workload, { worker, collector }) {
      const config = { 'connector.class': 'http', topic: 'requests', 'cors.origins': 'https://shop.example' };
      await putConnector(worker, 'collect', config);
      const request = { method: 'POST', headers: { origin: 'https://other.example' }, body: '{}' };
      const timer = setInterval(
        () =>
          void fetch(`http://${collector}/collect`, request)
            .then((response) => response.text())
            .catch(() => {}),
        100,
      );
      return {
        labels: { MoldauCollectorRefusesEvents: { connector: 'collect', reason: 'origin' } },
        remove: async () => clearInterval(timer),
      };
    },
  },
  {
    name: 'open-database-transaction',
    on: ['local'],
    job: 'connect',
    fires: ['MoldauSourceRetainsWal'],
    consequences: [],
    async inject(deployment, _, { worker }) {
      const postgres = await PostgresServer.start(18, ['max_wal_size = 4GB']);
      const config = { 'connector.class': 'postgres-source', 'connection.url': postgres.url() };
      await putConnector(worker, 'cdc', { ...config, 'topic.prefix': 'cdc', 'schema.include.list': '.*' });
      await eventually(() => postgres.sql('select 1 / count(confirmed_flush_lsn) from pg_replication_slots'));
      const open = await postgres.connect();
      await open.query('begin; create table open (n int)');
      // Each switch skips the rest of a WAL segment of 16 MiB.
      await postgres.sql(
        "select pg_logical_emit_message(false, '', ''), pg_switch_wal() from generate_series(1, 66)",
      );
      return {
        labels: { MoldauSourceRetainsWal: { connector: 'cdc' } },
        async remove() {
          await deployment.cli(
            'connect',
            'delete',
            'cdc',
            '--drop-slot',
            '--yes',
            '--worker',
            `http://${worker}`,
          );
          await postgres[Symbol.asyncDispose]();
        },
      };
    },
  },
];

/** The destination of a new connector, which has the fault's name, responds with `status`. */
function destinationFault(name: string, status: number, alert: string, config = {}): Fault {
  return {
    name,
    on: ['local'],
    job: 'connect',
    fires: [alert],
    consequences: [],
    async inject(deployment, _, { worker }) {
      let current = status;
      const server = createServer((_request, response) => {
        response.writeHead(current).end();
      });
      await once(server.listen(0, '127.0.0.1'), 'listening');
      const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
      await putConnector(worker, name, {
        'connector.class': 'webhook',
        topics: 'requests',
        'http.url': url,
        ...config,
      });
      return {
        labels: { [alert]: { connector: name } },
        async remove() {
          current = 200;
          if (status === 401)
            await deployment.cli('connect', 'restart', name, '--worker', `http://${worker}`);
        },
      };
    },
  };
}
