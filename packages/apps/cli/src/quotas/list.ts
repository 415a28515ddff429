// `moldau quotas list`.

import type { Command } from 'commander';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { addEntityOptions, toQuotaEntity, formatEntity, type EntityOptions } from './quota-entity.ts';

export function addQuotasList(parent: Command): void {
  addEntityOptions(clientCommand(parent, 'list')).action(
    commandAction<EntityOptions>(async (context, options) => {
      const admin = await context.admin();
      const quotas = await admin.quotas.describe(toQuotaEntity(options), context.call);
      await context.output.show({
        data: quotas,
        tables: [
          {
            columns: [{ head: 'entity', shrinkTo: 20 }, 'quota', 'value'],
            rows: quotas.flatMap(({ entity, values }) =>
              Object.entries(values).map(([name, value]) => [formatEntity(entity), name, value]),
            ),
            empty: 'There are no quotas.',
          },
        ],
      });
    }),
  );
}
