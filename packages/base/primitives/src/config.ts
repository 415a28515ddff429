// The entry point for config parsing. It is separate from the main entry point, so that @moldau/client does
// not load this code.

export { canonicalPath, isAllowedPath } from './allowed-paths.ts';
export {
  type ConfigProvider,
  ConfigProviderError,
  type ConfigProviders,
  directoryProvider,
  type Environment,
  envProvider,
  fileProvider,
  findPlaceholders,
  hasPlaceholder,
  MASKED_CONFIGS,
  maskedConfigNames,
  namePattern,
  providersFromConfig,
  resolvePlaceholders,
  SECRET_MASK,
  SECRET_NAME,
  splitReference,
  withErrorHint,
} from './config-providers.ts';
export { parseProperties } from './properties.ts';
export { abbreviateDuration, abbreviateUnit, expandUnit, tryParseDuration, tryParseSize } from './units.ts';
