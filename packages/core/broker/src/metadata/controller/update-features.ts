// Validates UpdateFeatures requests (KIP-584). A request's updates succeed or fail together. Error codes,
// messages and the order of the checks match Kafka's. The upgrade types are:
//
//   upgrade           to the same or a higher level
//   safe downgrade    to a lower level without losing metadata
//   unsafe downgrade  to a lower level even if metadata is lost (no downgrade in Moldau loses metadata)
import { ErrorCode } from '@moldau/protocol';
import { errorOutcome, SUCCESS, type Outcome } from '../../config/outcome.ts';
import type { MetadataChange } from '../../metadata-image/change.ts';
import { KRAFT_VERSION, METADATA_VERSION, SUPPORTED_FEATURES } from '../../metadata-image/features.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';

export const UpgradeType = { UPGRADE: 1, SAFE_DOWNGRADE: 2, UNSAFE_DOWNGRADE: 3 } as const;
const UPGRADE_TYPES: ReadonlySet<number> = new Set(Object.values(UpgradeType));

export interface FeatureUpdate {
  readonly feature: string;
  /** The level to finalize. Level 0 removes the feature. */
  readonly maxVersionLevel: number;
  /** See `UpgradeType`. */
  readonly upgradeType: number;
}

/**
 * Returns the changes and the response for an UpdateFeatures request, for use in `MetadataStore.propose`. If
 * a feature is listed twice, the last update wins.
 */
export function updateFeatures(
  image: MetadataImage,
  updates: readonly FeatureUpdate[],
  { brokerId, validateOnly }: { readonly brokerId: number; readonly validateOnly: boolean },
): { readonly changes: readonly MetadataChange[]; readonly response: Outcome } {
  const byFeature = new Map(updates.map((update) => [update.feature, update]));
  for (const update of byFeature.values()) {
    const error = validateUpdate(image, update, brokerId);
    if (error !== undefined) {
      const { feature, maxVersionLevel } = update;
      return {
        changes: [],
        response: errorOutcome(
          ErrorCode.INVALID_UPDATE_VERSION,
          `The update failed for all features since the following feature had an error: Invalid update version ${maxVersionLevel} for feature ${feature}. ${error}`,
        ),
      };
    }
  }
  const levels = [...byFeature.values()]
    .filter(({ feature, maxVersionLevel }) => maxVersionLevel !== getFeatureLevel(image, feature))
    .map(({ feature, maxVersionLevel }): [string, number] => [feature, maxVersionLevel]);
  return {
    changes:
      validateOnly || levels.length === 0
        ? []
        : [{ kind: 'features-changed', levels: Object.fromEntries(levels) }],
    response: SUCCESS,
  };
}

function validateUpdate(
  image: MetadataImage,
  { feature, maxVersionLevel: level, upgradeType }: FeatureUpdate,
  brokerId: number,
): string | undefined {
  if (!UPGRADE_TYPES.has(upgradeType)) {
    return 'The controller does not support the given upgrade type.';
  }
  if (level < 0) {
    return 'A feature version cannot be less than 0.';
  }
  const supported = SUPPORTED_FEATURES.get(feature);
  if (supported === undefined) {
    return level > 0
      ? `Local controller ${brokerId} does not support this feature.`
      : `Feature ${feature} not found.`;
  }
  const { minVersion, maxVersion } = supported;
  // Level 0 (disabled) is supported for every feature except metadata.version.
  const disabling = level === 0 && feature !== METADATA_VERSION;
  if (!disabling && (level < minVersion || level > maxVersion)) {
    return `Local controller ${brokerId} only supports versions ${minVersion}-${maxVersion}`;
  }
  const current = getFeatureLevel(image, feature);
  if (level < current && upgradeType === UpgradeType.UPGRADE) {
    return "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.";
  }
  if (level < current && feature === KRAFT_VERSION) return "Can't downgrade the version of this feature.";
  return level > current && upgradeType !== UpgradeType.UPGRADE
    ? "Can't downgrade to a newer version."
    : undefined;
}

function getFeatureLevel(image: MetadataImage, feature: string): number {
  return image.features.get(feature) ?? 0;
}
