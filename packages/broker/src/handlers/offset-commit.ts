// Committed offsets: OffsetCommit, TxnOffsetCommit, OffsetFetch and OffsetDelete (KIP-496), with their ACL
// checks.
import {
  offsetCommitRequest,
  offsetCommitResponse,
  type OffsetCommitRequest,
  type OffsetCommitResponse,
} from '@moldau/protocol/generated/offset-commit.ts';
import { offsetCommitGuard } from './access/offset-guards.ts';
import { defineApi } from './services.ts';

export const offsetCommit = defineApi<OffsetCommitRequest, OffsetCommitResponse>({
  request: offsetCommitRequest,
  response: offsetCommitResponse,
guard: offsetCommitGuard,
  chunking: {
    levels: [
      { requestField: 'topics', responseField: 'topics', keyFields: ['name', 'topicId'] },
      { requestField: 'partitions', responseField: 'partitions', keyFields: ['partitionIndex'] },
    ],
    size: 1000,
  },
  handle: (services, context, request) => services.groups.offsetCommit(request, context),
});
