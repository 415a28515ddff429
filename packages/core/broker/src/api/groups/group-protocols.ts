// Decides whether the APIs of a group protocol are enabled. Disabled APIs return UNSUPPORTED_VERSION.
import { GROUP_VERSION, SHARE_VERSION, STREAMS_VERSION } from '../../metadata-image/features.ts';
import type { BrokerContext } from '../context.ts';

const FEATURES = { consumer: GROUP_VERSION, share: SHARE_VERSION, streams: STREAMS_VERSION } as const;

/**
 * Returns true if the protocol is enabled. Its feature flag must be finalized (KIP-584). The consumer and
 * streams protocols must also be listed in `group.coordinator.rebalance.protocols`. As in Kafka, share groups
 * need only the feature flag.
 */
export function isGroupProtocolEnabled(
  { metadata, config }: BrokerContext,
  protocol: keyof typeof FEATURES,
): boolean {
  if (!metadata.image.features.has(FEATURES[protocol])) return false;
  return protocol === 'share' || config.groupRebalanceProtocols.includes(protocol);
}
