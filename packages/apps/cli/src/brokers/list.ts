// `moldau brokers list`.

import type { Command } from 'commander';
import { clientCommand, commandAction } from '../command/client-command.ts';

export function addBrokersList(parent: Command): void {
  clientCommand(parent, 'list').action(
    commandAction(async (context) => {
      const admin = await context.admin();
      const { clusterId, controller, brokers } = await admin.cluster.describe(context.call);
      const sorted = brokers.toSorted((a, b) => a.id - b.id);
      await context.output.show({
        data: { clusterId, controller, brokers: sorted },
        tables: [
          {
            columns: ['id', { head: 'address', shrinkTo: 20 }, 'rack', 'controller', 'fenced'],
            rows: sorted.map(({ id, host, port, rack, fenced }) => [
              id,
              `${host}:${port}`,
              rack,
              id === controller,
              fenced,
            ]),
          },
          `Cluster ${clusterId ?? 'without an id'}`,
        ],
      });
    }),
  );
}
