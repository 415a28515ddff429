// UpdateFeatures (KIP-584).
import {
  newUpdatableFeatureResult,
  newUpdateFeaturesResponse,
  updateFeaturesRequest,
  updateFeaturesResponse,
  type FeatureUpdateKey,
  type UpdateFeaturesRequest,
  type UpdateFeaturesResponse,
} from '@moldau/protocol/generated/update-features.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { UpgradeType, updateFeatures as decideUpdateFeatures } from '../metadata/update-features.ts';
import { updateFeaturesGuard } from './access/cluster-guards.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

const UPGRADE_TYPE_VERSION = 1;
/** From this version, a successful response has no per-feature results. */
const NO_FEATURE_RESULTS_VERSION = 2;

export const updateFeatures = defineApi<UpdateFeaturesRequest, UpdateFeaturesResponse>({
  request: updateFeaturesRequest,
  response: updateFeaturesResponse,
  onArrayTooLong: newUpdateFeaturesResponse,
guard: updateFeaturesGuard,
  async handle(services, { apiVersion }, { featureUpdates, validateOnly }) {
    const updates = featureUpdates.map((update) => ({
      feature: update.feature,
      maxVersionLevel: update.maxVersionLevel,
      upgradeType: getUpgradeType(update, apiVersion),
    }));
    const { brokerId } = services;
    const { result, failure } = await propose(services, (image) =>
      decideUpdateFeatures(image, updates, { brokerId, validateOnly }),
    );
    const { errorCode, errorMessage } = result ?? failure;
    const listsResults = errorCode === ErrorCode.NONE && apiVersion < NO_FEATURE_RESULTS_VERSION;
    return newUpdateFeaturesResponse({
      errorCode,
      errorMessage,
      results: listsResults
        ? updates.map(({ feature }) => newUpdatableFeatureResult({ feature, errorMessage: 'NONE' }))
        : [],
    });
  },
});

function getUpgradeType({ allowDowngrade, upgradeType }: FeatureUpdateKey, apiVersion: number): number {
  if (apiVersion >= UPGRADE_TYPE_VERSION) return upgradeType;
  return allowDowngrade ? UpgradeType.SAFE_DOWNGRADE : UpgradeType.UPGRADE;
}
