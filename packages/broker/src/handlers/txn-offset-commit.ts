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
  pieces: {
    levels: [
      { asked: 'topics', answered: 'topics', by: ['name', 'topicId'] },
      { asked: 'partitions', answered: 'partitions', by: ['partitionIndex'] },
    ],
    size: 500,
  },
  handle: (services, context, request) => services.groups.txnOffsetCommit(request, context),
});
