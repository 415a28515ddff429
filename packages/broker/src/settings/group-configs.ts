// Caches the typed config of each group of one type. A group's overrides take precedence over the broker
// config. Every request reads the config, so it is recomputed only after a change.
import type { ConfigOverrides, MetadataImage } from '../image/image.ts';
import { GROUP_CONFIG_DEFS } from './all-settings.ts';
import type { BrokerConfig } from './broker-settings.ts';
import { resolveGroupConfig } from './group-config.ts';
import { brokerLayers } from './resolve-config.ts';
import type { ConfigDefinition, ConfigValue } from './setting.ts';

/** Returns the resolved value of one group config. */
export type GroupConfigLookup = (name: string) => ConfigValue | undefined;

const NO_OVERRIDES: ConfigOverrides = new Map();

export class GroupConfigs<Config> {
  readonly #image: () => MetadataImage;
  readonly #brokerConfig: BrokerConfig;
  readonly #brokerId: number;
  readonly #toTypedConfig: (value: GroupConfigLookup) => Config;
  #cache = new WeakMap<ConfigOverrides, { readonly config: Config }>();
  #brokerConfigs: MetadataImage['brokerConfigs'] | undefined;

  /** @param image returns the current metadata image */
  constructor(
    image: () => MetadataImage,
    brokerConfig: BrokerConfig,
    brokerId: number,
    toTypedConfig: (value: GroupConfigLookup) => Config,
  ) {
    this.#image = image;
    this.#brokerConfig = brokerConfig;
    this.#brokerId = brokerId;
    this.#toTypedConfig = toTypedConfig;
  }

  get(groupId: string): Config {
    const image = this.#image();
    if (image.brokerConfigs !== this.#brokerConfigs) this.#cache = new WeakMap();
    this.#brokerConfigs = image.brokerConfigs;
    const overrides = image.groupConfigs.get(groupId) ?? NO_OVERRIDES;
    const cached = this.#cache.get(overrides);
    if (cached !== undefined) return cached.config;
    const layers = brokerLayers(image, this.#brokerConfig, this.#brokerId);
    const config = this.#toTypedConfig(
      (name) => resolveGroupConfig(GROUP_CONFIG_DEFS.get(name) as ConfigDefinition, overrides, layers)?.value,
    );
    this.#cache.set(overrides, { config });
    return config;
  }
}
