import {
  txnOffsetCommitRequest,
  txnOffsetCommitResponse,
  type TxnOffsetCommitRequest,
  type TxnOffsetCommitResponse,
} from '@moldau/protocol/generated/txn-offset-commit.ts';
import { txnOffsetCommitGuard } from './access/offset-guards.ts';
import { defineApi } from './services.ts';

export const txnOffsetCommit = defineApi<TxnOffsetCommitRequest, TxnOffsetCommitResponse>({
  request: txnOffsetCommitRequest,
  response: txnOffsetCommitResponse,
guard: txnOffsetCommitGuard,
  chunking: {
    levels: [
      { requestField: 'topics', responseField: 'topics', keyFields: ['name', 'topicId'] },
      { requestField: 'partitions', responseField: 'partitions', keyFields: ['partitionIndex'] },
    ],
    size: 500,
  },
  handle: (services, context, request) => services.groups.txnOffsetCommit(request, context),
});
