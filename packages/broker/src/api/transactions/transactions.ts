// The transaction coordinator's APIs (KIP-98, KIP-664): InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn,
// EndTxn, DescribeTransactions and ListTransactions.
import {
  addOffsetsToTxnRequest,
  type AddOffsetsToTxnRequest,
  addOffsetsToTxnResponse,
  type AddOffsetsToTxnResponse,
} from '@moldau/protocol/generated/add-offsets-to-txn.ts';
import {
  addPartitionsToTxnRequest,
  type AddPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
  type AddPartitionsToTxnResponse,
} from '@moldau/protocol/generated/add-partitions-to-txn.ts';
import {
  describeTransactionsRequest,
  type DescribeTransactionsRequest,
  describeTransactionsResponse,
  type DescribeTransactionsResponse,
} from '@moldau/protocol/generated/describe-transactions.ts';
import {
  endTxnRequest,
  type EndTxnRequest,
  endTxnResponse,
  type EndTxnResponse,
} from '@moldau/protocol/generated/end-txn.ts';
import {
  initProducerIdRequest,
  type InitProducerIdRequest,
  initProducerIdResponse,
  type InitProducerIdResponse,
} from '@moldau/protocol/generated/init-producer-id.ts';
import {
  listTransactionsRequest,
  type ListTransactionsRequest,
  listTransactionsResponse,
  type ListTransactionsResponse,
  newListTransactionsResponse,
} from '@moldau/protocol/generated/list-transactions.ts';
import { defineApi } from '../define-api.ts';
import {
  addOffsetsToTxnGuard,
  addPartitionsToTxnGuard,
  describeTransactionsGuard,
  endTxnGuard,
  initProducerIdGuard,
  listTransactionsGuard,
} from './guards.ts';

export const initProducerId = defineApi<InitProducerIdRequest, InitProducerIdResponse>({
  request: initProducerIdRequest,
  response: initProducerIdResponse,
  guard: initProducerIdGuard,
  handle: (broker, context, request) => broker.transactions.initProducerId(request, context),
});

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
  handle: (broker, context, request) =>
    broker.transactions.addPartitionsToTxn(request, context, () =>
      broker.scheduler.yieldIfNeeded(context.connection),
    ),
});

export const addOffsetsToTxn = defineApi<AddOffsetsToTxnRequest, AddOffsetsToTxnResponse>({
  request: addOffsetsToTxnRequest,
  response: addOffsetsToTxnResponse,
  guard: addOffsetsToTxnGuard,
  handle: (broker, context, request) => broker.transactions.addOffsetsToTxn(request, context),
});

export const endTxn = defineApi<EndTxnRequest, EndTxnResponse>({
  request: endTxnRequest,
  response: endTxnResponse,
  guard: endTxnGuard,
  handle: (broker, context, request) => broker.transactions.endTxn(request, context),
});

export const describeTransactions = defineApi<DescribeTransactionsRequest, DescribeTransactionsResponse>({
  request: describeTransactionsRequest,
  response: describeTransactionsResponse,
  guard: describeTransactionsGuard,
  chunking: {
    levels: [{ requestField: 'transactionalIds', responseField: 'transactionStates', keyFields: [] }],
    size: 100,
  },
  handle: (broker, _context, request) => broker.transactions.describeTransactions(request),
});

export const listTransactions = defineApi<ListTransactionsRequest, ListTransactionsResponse>({
  request: listTransactionsRequest,
  response: listTransactionsResponse,
  onArrayTooLong: newListTransactionsResponse,
  guard: listTransactionsGuard,
  handle: ({ transactions, scheduler }, { connection }, request) =>
    transactions.listTransactions(request, () => scheduler.yieldIfNeeded(connection)),
});
