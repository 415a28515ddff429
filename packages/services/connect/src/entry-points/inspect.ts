// Lets `moldau cdc verify` read the config and the offsets of a connector without running it, and
// `moldau connect` change the list of sinks. It is not part of the public API.

export { CompactedTopic, OFFSETS_TOPIC } from '../runtime/compacted-topic.ts';
export { SinkListTopic } from '../runtime/sink-list-topic.ts';
export { trustedAccess } from '../plan/connector-access.ts';
export { planConnectors, type PlannedSource } from '../plan/connector-plan.ts';
export { SourceOffsetStore } from '../source/source-offsets.ts';
