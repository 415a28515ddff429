import {
  describeTransactionsRequest,
  describeTransactionsResponse,
  type DescribeTransactionsRequest,
  type DescribeTransactionsResponse,
} from '@moldau/protocol/generated/describe-transactions.ts';
import { describeTransactionsGuard } from './access/transaction-guards.ts';
import { defineApi } from './services.ts';

export const describeTransactions = defineApi<DescribeTransactionsRequest, DescribeTransactionsResponse>({
  request: describeTransactionsRequest,
  response: describeTransactionsResponse,
guard: describeTransactionsGuard,
  chunking: {
    levels: [{ requestField: 'transactionalIds', responseField: 'transactionStates', keyFields: [] }],
    size: 100,
  },
  handle: (services, _context, request) => services.transactions.describeTransactions(request),
});
