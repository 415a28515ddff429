// Config parsing. It is separate from the main entry point, which the client loads.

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
