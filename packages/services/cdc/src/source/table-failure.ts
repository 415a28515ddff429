// The error of one table, after which the source's other tables can continue.

import { ConnectorFailure } from '@moldau/connect/toolkit';

export class TableFailure extends ConnectorFailure {
  readonly table: { readonly schema: string; readonly name: string };

  constructor(table: TableFailure['table'], message: string, options?: ErrorOptions) {
    super(message, options);
    this.table = table;
  }
}
