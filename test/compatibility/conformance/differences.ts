// The tests of Apache Kafka that Moldau does not pass. The runner reads this list, and `npm run gen` copies
// it to docs/reference/compatibility.md.
//
// Invariants: a test is listed only if Moldau is deliberately better for users, or if the test depends on
// Kafka's internals. No listed difference may break a real client. There are at most MAX_DIFFERENCES.

export const MAX_DIFFERENCES = 15;

export interface Difference {
  /** `Class#method(invocation)`, without the package. */
  readonly test: string;
  /** Must match the failure, so that the entry cannot hide a different one. */
  readonly failure: RegExp;
  readonly reason: string;
}

const UNRELEASED_METADATA_VERSION =
  'Expects `metadata.version` 31, which Kafka 4.3.1 offers only with unstable features enabled.';

export const DIFFERENCES: readonly Difference[] = [
  {
    test: 'GroupCoordinatorIntegrationTest#testRecreatingConsumerOffsetsTopic(1)',
    failure: /InvalidTopicException: .*__consumer_offsets/,
    reason:
      'Deliberate. Moldau rejects the deletion of `__consumer_offsets`, which would erase every committed offset.',
  },
  {
    test: 'StaticBrokerConfigTest#testInternalConfigsDoNotReturnForCreateTopics(1)',
    failure: /The ConfigKey of the config named '[\w.]+' should not be null/,
    reason:
      "Looks up each topic config in Kafka 4.3.1's own table. Moldau also has the topic configs of 4.4.",
  },
  {
    test: 'ApiVersionsRequestTest#testApiVersionsRequest(1)',
    failure: /expected: <31> but was: <\d+>/,
    reason: UNRELEASED_METADATA_VERSION,
  },
  {
    test: 'ApiVersionsRequestTest#testApiVersionsRequestIncludesUnreleasedApis(1)',
    failure: /expected: <31> but was: <\d+>/,
    reason: UNRELEASED_METADATA_VERSION,
  },
  {
    test: 'ApiVersionsRequestTest#testApiVersionsRequestWithUnsupportedVersion(1)',
    failure: /expected: <4> but was: <5>/,
    reason: 'Expects 4 as the highest version of ApiVersions. Moldau also supports version 5 of Kafka 4.4.',
  },
  {
    test: 'StreamsGroupHeartbeatRequestTest#testFencedMemberCanRejoinWithEpochZero(1)',
    failure:
      /expected: <.*taskOffsetIntervalMs=0,.*> but was: <.*errorCode=0,.*memberEpoch=2,.*taskOffsetIntervalMs=60000,/,
    reason:
      'Expects `taskOffsetIntervalMs` to be unset. Moldau returns the configured interval, as Kafka 4.4 does.',
  },
  {
    test: 'ConsumerGroupDescribeRequestTest#testConsumerGroupDescribeWithNewGroupCoordinator(1)',
    failure:
      /expected: <.*memberId='member-2'.*memberId='member-1'.*> but was: <.*memberId='member-1'.*memberId='member-2'/,
    reason: "Expects the members in the order of Kafka's hash map. The protocol specifies no order.",
  },
  {
    test: 'ListGroupsRequestTest#testListGroupsWithNewConsumerGroupProtocol(1)',
    failure:
      /expected: <List\(ListedGroup\(groupId='grp-4'.*> but was: <List\(ListedGroup\(groupId='grp-1'.*'grp-4'/,
    reason: "Expects the groups in the order of Kafka's hash map. The protocol specifies no order.",
  },
];
