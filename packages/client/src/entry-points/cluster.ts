// Cluster connections without the producer, consumer or admin client, for the CLI. Not a public API.

export { waitAtMost } from '../cluster/close-options.ts';
export type { BrokerInfo, TopicInfo } from '../cluster/cluster.ts';
export { openCluster, type OpenCluster } from '../cluster/open-cluster.ts';
