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
import type { Level } from './in-pieces.ts';
import { isGroupProtocolEnabled } from './group-protocols.ts';
import { defineApi } from './services.ts';

/** Existing partitions are queried sequentially regardless of the chunk size. See `shares-of-broker.ts`. */
const SIZE = 1000;
const DISABLED = { errorCode: ErrorCode.UNSUPPORTED_VERSION };
const TOPIC: Omit<Level, 'answered'> = { asked: 'topics', by: ['topicName'] };

export const describeShareGroupOffsets = defineApi<
  DescribeShareGroupOffsetsRequest,
  DescribeShareGroupOffsetsResponse
>({
  request: describeShareGroupOffsetsRequest,
  response: describeShareGroupOffsetsResponse,
  guard: describeShareGroupOffsetsGuard,
  pieces: {
    levels: [
      { asked: 'groups', answered: 'groups', by: ['groupId'] },
      { ...TOPIC, answered: 'topics' },
      { asked: 'partitions', answered: 'partitions', by: [] },
    ],
    size: SIZE,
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
  pieces: {
    levels: [
      { ...TOPIC, answered: 'responses' },
      { asked: 'partitions', answered: 'partitions', by: ['partitionIndex'] },
    ],
    size: SIZE,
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
  pieces: { levels: [{ ...TOPIC, answered: 'responses' }], size: SIZE },
  handle: (services, _context, request) =>
    isGroupProtocolEnabled(services, 'share')
      ? services.groups.deleteShareGroupOffsets(request)
      : newDeleteShareGroupOffsetsResponse(DISABLED),
});
