// DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets (KIP-932), with their ACL
// checks.
import {
  alterShareGroupOffsetsRequest,
  alterShareGroupOffsetsResponse,
  newAlterShareGroupOffsetsResponse,
  type AlterShareGroupOffsetsRequest,
  type AlterShareGroupOffsetsResponse,
} from '@moldau/protocol/generated/alter-share-group-offsets.ts';
import {
  deleteShareGroupOffsetsRequest,
  deleteShareGroupOffsetsResponse,
  newDeleteShareGroupOffsetsResponse,
  type DeleteShareGroupOffsetsRequest,
  type DeleteShareGroupOffsetsResponse,
} from '@moldau/protocol/generated/delete-share-group-offsets.ts';
import {
  describeShareGroupOffsetsRequest,
  describeShareGroupOffsetsResponse,
  newDescribeShareGroupOffsetsResponse,
  newDescribeShareGroupOffsetsResponseGroup,
  type DescribeShareGroupOffsetsRequest,
  type DescribeShareGroupOffsetsResponse,
} from '@moldau/protocol/generated/describe-share-group-offsets.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  alterShareGroupOffsetsGuard,
  deleteShareGroupOffsetsGuard,
  describeShareGroupOffsetsGuard,
} from './access/share-offset-guards.ts';
import type { ChunkLevel } from './in-pieces.ts';
import { isGroupProtocolEnabled } from './group-protocols.ts';
import { defineApi } from './services.ts';

/** Existing partitions are queried sequentially regardless of the chunk size. See `shares-of-broker.ts`. */
const CHUNK_SIZE = 1000;
const DISABLED = { errorCode: ErrorCode.UNSUPPORTED_VERSION };
const TOPIC_LEVEL: Omit<ChunkLevel, 'responseField'> = { requestField: 'topics', keyFields: ['topicName'] };

export const describeShareGroupOffsets = defineApi<
  DescribeShareGroupOffsetsRequest,
  DescribeShareGroupOffsetsResponse
>({
  request: describeShareGroupOffsetsRequest,
  response: describeShareGroupOffsetsResponse,
  guard: describeShareGroupOffsetsGuard,
  chunking: {
    levels: [
      { requestField: 'groups', responseField: 'groups', keyFields: ['groupId'] },
      { ...TOPIC_LEVEL, responseField: 'topics' },
      { requestField: 'partitions', responseField: 'partitions', keyFields: [] },
    ],
    size: CHUNK_SIZE,
  },
  handle: (services, _context, request) =>
    isGroupProtocolEnabled(services, 'share')
      ? services.groups.describeShareGroupOffsets(request)
      : newDescribeShareGroupOffsetsResponse({
          groups: request.groups.map(({ groupId }) =>
            newDescribeShareGroupOffsetsResponseGroup({ groupId, ...DISABLED }),
          ),
        }),
});

export const alterShareGroupOffsets = defineApi<
  AlterShareGroupOffsetsRequest,
  AlterShareGroupOffsetsResponse
>({
  request: alterShareGroupOffsetsRequest,
  response: alterShareGroupOffsetsResponse,
  guard: alterShareGroupOffsetsGuard,
  chunking: {
    levels: [
      { ...TOPIC_LEVEL, responseField: 'responses' },
      { requestField: 'partitions', responseField: 'partitions', keyFields: ['partitionIndex'] },
    ],
    size: CHUNK_SIZE,
  },
  handle: (services, _context, request) =>
    isGroupProtocolEnabled(services, 'share')
      ? services.groups.alterShareGroupOffsets(request)
      : newAlterShareGroupOffsetsResponse(DISABLED),
});

export const deleteShareGroupOffsets = defineApi<
  DeleteShareGroupOffsetsRequest,
  DeleteShareGroupOffsetsResponse
>({
  request: deleteShareGroupOffsetsRequest,
  response: deleteShareGroupOffsetsResponse,
  guard: deleteShareGroupOffsetsGuard,
  chunking: { levels: [{ ...TOPIC_LEVEL, responseField: 'responses' }], size: CHUNK_SIZE },
  handle: (services, _context, request) =>
    isGroupProtocolEnabled(services, 'share')
      ? services.groups.deleteShareGroupOffsets(request)
      : newDeleteShareGroupOffsetsResponse(DISABLED),
});
