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
  chunking: {
    levels: [
      { requestField: 'topics', responseField: 'topics', keyFields: ['name'] },
      { requestField: 'partitions', responseField: 'partitions', keyFields: ['partitionIndex'] },
    ],
    size: 500,
  },
  handle: (services, context, request) => services.groups.offsetDelete(request, context),
});
