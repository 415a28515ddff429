// Differences between Kafka and Moldau that the Java clients may see. Any other difference fails the run, and
// so does an entry that no longer matches.

export interface IntendedDifference {
  /** Matches `label.path<TAB>Kafka's value<TAB>Moldau's value`. */
  readonly pattern: RegExp;
  readonly reason: string;
}

export const INTENDED: readonly IntendedDifference[] = [
  {
    pattern: /entries\[min\.insync\.replicas\]|^describeConfigs cluster\.entries\.size\t2\t1$/,
    reason: 'Kafka sets min.insync.replicas on every new cluster (KIP-966). In Moldau it stays a default.',
  },
  {
    pattern: /supportedFeatures\[metadata\.version\].*\t7\t30$/,
    reason: 'Moldau cannot write the metadata of Kafka versions before 4.3.',
  },
  {
    pattern: /allSupportedApiVersions(\[(ADD|REMOVE)_RAFT_VOTER\]|\.size\t77\t75$)/,
    reason:
      'Moldau has no KRaft quorum. The calls throw the same exception as on Kafka with a static quorum.',
  },
  {
    pattern: /^describeMetadataQuorum\.quorumInfo\.nodes\[0\]\.endpoints(\.size|\[1\]|.*\tCONTROLLER\tIN$)/,
    reason: 'Moldau has no controller listener and reports the listeners of the broker.',
  },
  {
    pattern: /^describeConfigs broker\.entries(\[moldau\.|\.size)/,
    reason: 'Moldau has additional configs.',
  },
  {
    pattern:
      /^describeConfigs broker\.entries\[(advertised\.listeners|listeners|log\.dirs?|node\.id|process\.roles|controller\.(listener\.names|quorum\.voters))\]\.(value|synonyms|isDefault|source)/,
    reason: 'The two servers are started with different addresses, directories and roles.',
  },
  {
    pattern: /^describeConfigs broker\.entries\[listener[^\]]*\]\.(isReadOnly\tfalse\ttrue|documentation)/,
    reason: 'Moldau cannot change its listeners at runtime, and it documents listener-prefixed configs.',
  },
  {
    pattern: /^describeConfigs broker\.entries\[super\.users\]/,
    reason: 'Kafka does not know the type of this authorizer config and therefore hides its value.',
  },
];
