// The first Kafka release that supports each API, for error hints. APIs present in Kafka 2.1 are omitted.

const API_RELEASES: Readonly<Record<string, string>> = {
  ElectLeaders: '2.2',
  IncrementalAlterConfigs: '2.3',
  AlterPartitionReassignments: '2.4',
  ListPartitionReassignments: '2.4',
  OffsetDelete: '2.4',
  DescribeClientQuotas: '2.6',
  AlterClientQuotas: '2.6',
  DescribeUserScramCredentials: '2.7',
  AlterUserScramCredentials: '2.7',
  UpdateFeatures: '2.7',
  DescribeCluster: '2.8',
  DescribeProducers: '2.8',
  DescribeQuorum: '3.3 (KRaft)',
  DescribeTransactions: '3.0',
  ListTransactions: '3.0',
  UnregisterBroker: '3.3 (KRaft)',
  DescribeTopicPartitions: '3.8',
  ConsumerGroupHeartbeat: '4.0',
  ConsumerGroupDescribe: '3.7',
  ListConfigResources: '3.7',
  AddRaftVoter: '3.9',
  RemoveRaftVoter: '3.9',
  StreamsGroupDescribe: '4.1',
  ShareGroupDescribe: '4.1',
  ShareGroupHeartbeat: '4.1',
  ShareFetch: '4.1',
  ShareAcknowledge: '4.1',
  DescribeShareGroupOffsets: '4.1',
  AlterShareGroupOffsets: '4.1',
  DeleteShareGroupOffsets: '4.1',
  UnregisterController: '4.4',
};

/** The first Kafka release that supports each API version that some call requires. */
const API_VERSION_RELEASES: Readonly<Record<string, string>> = {
  'JoinGroup 5': '2.3',
  'LeaveGroup 3': '2.4',
  'TxnOffsetCommit 3': '2.5',
  'DeleteTopics 6': '2.8',
  'ListOffsets 7': '3.0',
  'Metadata 12': '3.1',
  'UpdateFeatures 1': '3.3',
};

/** Returns the first Kafka release with this API, such as `3.0`. Returns undefined if it is not listed. */
export function firstReleaseWithApi(api: string): string | undefined {
  return API_RELEASES[api];
}

/**
 * Returns the first Kafka release with this API version, such as `2.5`. Returns undefined if it is not
 * listed.
 */
export function firstReleaseWithVersion(api: string, version: number): string | undefined {
  return API_VERSION_RELEASES[`${api} ${version}`];
}
