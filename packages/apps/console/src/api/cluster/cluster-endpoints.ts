// Lists brokers, client connections and quotas, and changes quotas.
import { createRoute, z } from '@hono/zod-openapi';
import type { QuotaEntity } from '@moldau/client/admin';
import { formatAddress } from '@moldau/runtime';
import { ifAvailable } from '../api-error.ts';
import { createEndpoints, type Endpoints, jsonBody, returnsJson } from '../endpoint.ts';
import { listPage, listQuery, selectPage } from '../list.ts';
import { Client, ClientListQuery, Cluster, Quota, QuotaChange } from './cluster-contract.ts';

const tags = ['Cluster'];

export function clusterEndpoints(): Endpoints {
  const endpoints = createEndpoints();

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/cluster',
      tags,
      summary: 'List the brokers',
      responses: returnsJson('The cluster.', Cluster),
    }),
    async (c) => {
      const { kafka, activity, call } = c.var;
      const [cluster, topics, reports] = await Promise.all([
        kafka.admin.cluster.describe(call),
        activity.metadata(),
        ifAvailable(activity.processes()),
      ]);
      const brokers = new Map(
        cluster.brokers
          .toSorted((a, b) => a.id - b.id)
          .map(({ id, host, port, rack }) => [
            id,
            {
              id,
              address: formatAddress({ host, port }),
              rack,
              isController: id === cluster.controller,
              isReachable: reports?.unreachableBrokers.includes(id) !== true,
              leaders: 0,
              replicas: 0,
              process: reports?.processes.find(({ brokerIds }) => brokerIds.includes(id)) ?? null,
            },
          ]),
      );
      for (const { leader, replicas } of topics.flatMap(({ partitions }) => partitions))
        for (const id of replicas) {
          const broker = brokers.get(id);
          if (broker === undefined) continue;
          broker.replicas += 1;
          if (id === leader) broker.leaders += 1;
        }
      return c.json({ clusterId: cluster.clusterId, brokers: [...brokers.values()] }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/cluster/clients',
      tags,
      summary: 'List the connected clients (Moldau only)',
      request: { query: ClientListQuery },
      responses: returnsJson('One page of clients. The search covers all text fields.', listPage(Client)),
    }),
    async (c) => {
      const rows = (await c.var.activity.clients()).connections.map((row) => ({
        ...row,
        software: `${row.softwareName} ${row.softwareVersion}`.trim(),
      }));
      const describe = ({ clientId, software, principal, host }: Omit<Client, 'brokerIds'>): string =>
        [clientId, software, principal, host].join('\n');
      const clients = Array.from(Map.groupBy(rows, describe).values(), (same): Client => {
        const { clientId, software, principal, host } = same[0]!;
        const brokerIds = same.map(({ brokerId }) => brokerId).sort((a, b) => a - b);
        const connections = same.reduce((sum, row) => sum + row.connections, 0);
        return { clientId, software, principal, host, brokerIds, connections };
      });
      return c.json(selectPage(clients, c.req.valid('query'), describe), 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/quotas',
      tags,
      summary: 'List the client quotas',
      request: { query: listQuery(['name']) },
      responses: returnsJson('One page of quotas.', listPage(Quota)),
    }),
    async (c) => {
      const quotas = await c.var.kafka.admin.quotas.describe({}, c.var.call);
      const named = quotas.map((quota) => ({ quota, name: Object.entries(quota.entity).flat().join(' ') }));
      const { items, total } = selectPage(named, c.req.valid('query'), ({ name }) => name);
      return c.json({ items: items.map(({ quota }) => quota), total }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'patch',
      path: '/quotas',
      tags,
      summary: 'Set or remove the quotas of a user, client ID or IP address',
      request: { body: jsonBody(QuotaChange) },
      responses: returnsJson('The quotas were changed.', z.object({})),
    }),
    async (c) => {
      const { entity, set, remove } = c.req.valid('json');
      await c.var.kafka.admin.quotas.alter({ entity: entity as QuotaEntity, set, remove }, c.var.call);
      return c.json({}, 200);
    },
  );

  return endpoints;
}
