// Caches the typed config of each group of one type. A group's overrides take precedence over the broker
// config. Every request reads the config, so it is recomputed only after a change.
import type { ConfigOverrides, MetadataImage } from '../image/image.ts';
import { GROUP_SETTINGS } from './all-settings.ts';
import type { BrokerSettings } from './broker-settings.ts';
import { resolveGroupConfig } from './group-config.ts';
import { brokerLayers } from './resolve-config.ts';
import type { SettingDefinition, SettingValue } from './setting.ts';

/** Returns the resolved value of one group config. */
export type GroupValue = (name: string) => SettingValue | undefined;

const NO_OVERRIDES: ConfigOverrides = new Map();

export class GroupConfigs<Config> {
  readonly #image: () => MetadataImage;
  readonly #settings: BrokerSettings;
  readonly #brokerId: number;
  readonly #typed: (value: GroupValue) => Config;
  #known = new WeakMap<ConfigOverrides, { readonly config: Config }>();
  #brokerConfigs: MetadataImage['brokerConfigs'] | undefined;

  /** @param image returns the current metadata image */
  constructor(
    image: () => MetadataImage,
    settings: BrokerSettings,
    brokerId: number,
    typed: (value: GroupValue) => Config,
  ) {
    this.#image = image;
    this.#settings = settings;
    this.#brokerId = brokerId;
    this.#typed = typed;
  }

  of(groupId: string): Config {
    const image = this.#image();
    if (image.brokerConfigs !== this.#brokerConfigs) this.#known = new WeakMap();
    this.#brokerConfigs = image.brokerConfigs;
    const overrides = image.groupConfigs.get(groupId) ?? NO_OVERRIDES;
    const known = this.#known.get(overrides);
    if (known !== undefined) return known.config;
    const layers = brokerLayers(image, this.#settings, this.#brokerId);
    const config = this.#typed(
      (name) => resolveGroupConfig(GROUP_SETTINGS.get(name) as SettingDefinition, overrides, layers)?.value,
    );
    this.#known.set(overrides, { config });
    return config;
  }
}
