// Cluster connections without the producer, consumer or admin client, for the CLI, the console and the
// services. Not a public API.

export { waitAtMost } from '../cluster/close-options.ts';
export type { ApiCodecs, BrokerInfo, Target, TopicInfo } from '../cluster/cluster.ts';
export { ensureTopic } from '../cluster/ensure-topic.ts';
export { FETCH, FETCH_BY_NAME_VERSION, fetchPartition } from '../cluster/fetch-partition.ts';
export { openCluster, type OpenCluster } from '../cluster/open-cluster.ts';
export { freeResponse } from '../connection/framing.ts';
export type { ScramOptions } from '../connection/sasl/scram.ts';
export {
  FetchSessionHandler,
  isSameFetch,
  isSessionError,
  type PartitionToFetch,
} from '../consumer/fetch/fetch-session.ts';
export { KAFKA_OFFSET_RESET } from '../consumer/consumer-options.ts';
export { withAbort } from '../errors/with-abort.ts';
