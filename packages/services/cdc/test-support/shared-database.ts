// A PostgresModel with the table `orders`, from which the real source of several clusters can stream.

import { type ConnectorDefinition, defineSource, RetriableError } from '@moldau/connect/toolkit';
import { sleep } from '@moldau/primitives';
import { openCapture, postgresSource } from '../src/source/postgres-source.ts';
import type { Replication } from '../src/source/server/database.ts';
import type { SourceIdentity } from '../src/source/server/slot-claims.ts';
import { ModelDatabase, type SourceProcess } from './model-database.ts';
import { PostgresModel } from './postgres-model.ts';

const MAX_LATENCY_MS = 100;

export class SharedDatabase {
  readonly model = new PostgresModel();
  /** The ids are the numbers from 1 to this one. */
  orders = 0;
  readonly #table = this.model.createTable('orders', 'keyed');

  /** Call it before the simulation starts, because an import needs real I/O. */
  static async open(): Promise<SharedDatabase> {
    await import('../src/source/repair/table-sweep.ts');
    return new SharedDatabase();
  }

  addOrder(): void {
    const row = [String(++this.orders), '0', ''] as const;
    this.model.transact((writer) => this.model.write(writer, this.#table, undefined, row));
  }

  /** @param onChange called when this source has advanced, created, dropped or claimed the slot */
  createSource(onChange: () => void): ConnectorDefinition {
    const { model } = this;
    const observe = <T>(effect: () => T): T => {
      const { claim } = model;
      const lsn = model.slot?.confirmedLsn;
      const result = effect();
      if (model.claim !== claim || model.slot?.confirmedLsn !== lsn) onChange();
      return result;
    };
    class ObservedDatabase extends ModelDatabase {
      override async openReplication(identity: SourceIdentity): Promise<Replication> {
        const replication = await super.openReplication(identity);
        return {
          ...replication,
          stream(startLsn) {
            if (model.sender !== undefined) throw new RetriableError('The slot is active.');
            const stream = replication.stream(startLsn);
            const confirm = stream.confirm.bind(stream);
            return Object.assign(stream, { confirm: (lsn: number) => observe(() => confirm(lsn)) });
          },
        };
      }
    }
    return defineSource({
      ...postgresSource,
      open(context) {
        const { clock, random } = context;
        const step: SourceProcess['step'] = (_, effect) =>
          sleep(clock, random.integer(MAX_LATENCY_MS)).then(() => observe(effect));
        return openCapture(context, () => new ObservedDatabase(model, { clock, random, step }));
      },
    });
  }
}
