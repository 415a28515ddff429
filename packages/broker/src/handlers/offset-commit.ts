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
  pieces: {
    levels: [
      { asked: 'topics', answered: 'topics', by: ['name', 'topicId'] },
      { asked: 'partitions', answered: 'partitions', by: ['partitionIndex'] },
    ],
    size: 1000,
  },
  handle: (services, context, request) => services.groups.offsetCommit(request, context),
});
