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
  hasPlaceholder,
  namePattern,
  providersFromConfig,
  resolvePlaceholders,
} from './config-providers.ts';
export { parseProperties } from './properties.ts';
