// `moldau quotas list`.

import type { Command } from 'commander';
import { clientCommand, runs } from '../command/client-command.ts';
import { addEntityOptions, entityOf, entityText, type EntityOptions } from './quota-entity.ts';

export function addQuotasList(parent: Command): void {
  addEntityOptions(clientCommand(parent, 'list')).action(
    runs<EntityOptions>(async (context, options) => {
      const admin = await context.admin();
      const quotas = await admin.quotas.describe(entityOf(options), context.call);
      await context.output.show({
        data: quotas,
        tables: [
          {
            columns: [{ head: 'entity', shrinkTo: 20 }, 'quota', 'value'],
            rows: quotas.flatMap(({ entity, values }) =>
              Object.entries(values).map(([name, value]) => [entityText(entity), name, value]),
            ),
            empty: 'There are no quotas.',
          },
        ],
      });
    }),
  );
}
