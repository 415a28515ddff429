// The transaction coordinator's APIs (KIP-98, KIP-664): InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn,
// EndTxn, DescribeTransactions and ListTransactions.
import {
  initProducerIdRequest,
  initProducerIdResponse,
  type InitProducerIdRequest,
  type InitProducerIdResponse,
} from '@moldau/protocol/generated/init-producer-id.ts';
import { initProducerIdGuard } from './access/transaction-guards.ts';
import { defineApi } from './services.ts';

export const initProducerId = defineApi<InitProducerIdRequest, InitProducerIdResponse>({
  request: initProducerIdRequest,
  response: initProducerIdResponse,
guard: initProducerIdGuard,
  handle: (services, context, request) => services.transactions.initProducerId(request, context),
});
