import {
  offsetDeleteRequest,
  offsetDeleteResponse,
  type OffsetDeleteRequest,
  type OffsetDeleteResponse,
} from '@moldau/protocol/generated/offset-delete.ts';
import { offsetDeleteGuard } from './access/offset-guards.ts';
import { defineApi } from './services.ts';

export const offsetDelete = defineApi<OffsetDeleteRequest, OffsetDeleteResponse>({
  request: offsetDeleteRequest,
  response: offsetDeleteResponse,
guard: offsetDeleteGuard,
  pieces: {
    levels: [
      { asked: 'topics', answered: 'topics', by: ['name'] },
      { asked: 'partitions', answered: 'partitions', by: ['partitionIndex'] },
    ],
    size: 500,
  },
  handle: (services, context, request) => services.groups.offsetDelete(request, context),
});
