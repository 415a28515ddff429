// The protocol types of the config APIs: resource types, config sources and alter operations.
import type { ConfigResource } from '../image/change.ts';

export const ConfigResourceType = {
  UNKNOWN: 0,
  TOPIC: 2,
  BROKER: 4,
  BROKER_LOGGER: 8,
  CLIENT_METRICS: 16,
  GROUP: 32,
} as const;

/** Returns undefined for a resource type whose configs are not stored in the metadata. */
export function toConfigResource(type: number): ConfigResource | undefined {
  switch (type) {
    case ConfigResourceType.TOPIC:
      return 'topic';
    case ConfigResourceType.BROKER:
      return 'broker';
    case ConfigResourceType.CLIENT_METRICS:
      return 'client-metrics';
    case ConfigResourceType.GROUP:
      return 'group';
    default:
      return undefined;
  }
}
