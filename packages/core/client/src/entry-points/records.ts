// Records as bytes, with the producer's partitioning, for the services and the console. Not a public API.

export { MAX_RECORD_HEADERS } from '@moldau/protocol/records';
export { LazyHeaders, NO_HEADERS } from '../consumer/fetch/fetched-record.ts';
export type { RawRecord } from '../consumer/record-source.ts';
export { partitionForKey } from '../producer/partitioner.ts';
export { serializeHeaders } from '../producer/record-serialization.ts';
