import {
  listTransactionsRequest,
  listTransactionsResponse,
  newListTransactionsResponse,
  type ListTransactionsRequest,
  type ListTransactionsResponse,
} from '@moldau/protocol/generated/list-transactions.ts';
import { listTransactionsGuard } from './access/transaction-guards.ts';
import { defineApi } from './services.ts';

export const listTransactions = defineApi<ListTransactionsRequest, ListTransactionsResponse>({
  request: listTransactionsRequest,
  response: listTransactionsResponse,
  onArrayTooLong: newListTransactionsResponse,
guard: listTransactionsGuard,
  handle: ({ transactions, scheduler }, { connection }, request) =>
    transactions.listTransactions(request, () => scheduler.yieldIfNeeded(connection)),
});
