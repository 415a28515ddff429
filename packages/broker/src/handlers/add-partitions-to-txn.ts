import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
  type AddPartitionsToTxnRequest,
  type AddPartitionsToTxnResponse,
} from '@moldau/protocol/generated/add-partitions-to-txn.ts';
import { addPartitionsToTxnGuard } from './access/transaction-guards.ts';
import { defineApi } from './services.ts';

/** From v4, only brokers send this request, and it can cover many transactions. */
export const addPartitionsToTxn = defineApi<AddPartitionsToTxnRequest, AddPartitionsToTxnResponse>({
  request: addPartitionsToTxnRequest,
  response: addPartitionsToTxnResponse,
guard: addPartitionsToTxnGuard,
  chunking: {
    levels: [
      {
        requestField: 'transactions',
        responseField: 'resultsByTransaction',
        keyFields: ['transactionalId', 'producerId', 'producerEpoch', 'verifyOnly'],
      },
    ],
    size: 100,
  },
  handle: (services, context, request) =>
    services.transactions.addPartitionsToTxn(request, context, () =>
      services.scheduler.yieldIfNeeded(context.connection),
    ),
});
