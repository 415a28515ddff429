// Internals that @moldau/connect, @moldau/console and @moldau/kafkajs need. Not a public API.

export { CONNECT_ASSIGNOR, GROUP_STALLED_AFTER_MS, uuidToString } from '@moldau/protocol';
export { EXTERNAL_OFFSETS_METADATA } from '../admin/groups/external-offsets.ts';
export type { ScramOptions } from '../connection/sasl/scram.ts';
export type { CommonConsumerOptions } from '../consumer/consumer-options.ts';
export { createMembership, createOffsetStore } from '../consumer/group/group-membership.ts';
export { isInHandler, runInHandlerScope, runOutsideHandlers } from '../consumer/handler-scope.ts';
export type { GroupMetadata, Membership } from '../consumer/membership.ts';
export type { RawRecord } from '../consumer/record-source.ts';
