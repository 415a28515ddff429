import {
  addOffsetsToTxnRequest,
  addOffsetsToTxnResponse,
  type AddOffsetsToTxnRequest,
  type AddOffsetsToTxnResponse,
} from '@moldau/protocol/generated/add-offsets-to-txn.ts';
import { addOffsetsToTxnGuard } from './access/transaction-guards.ts';
import { defineApi } from './services.ts';

export const addOffsetsToTxn = defineApi<AddOffsetsToTxnRequest, AddOffsetsToTxnResponse>({
  request: addOffsetsToTxnRequest,
  response: addOffsetsToTxnResponse,
guard: addOffsetsToTxnGuard,
  handle: (services, context, request) => services.transactions.addOffsetsToTxn(request, context),
});
