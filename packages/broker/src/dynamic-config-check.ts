// Checks that this process can apply the stored dynamic broker configs. Another process may have accepted them,
// with different environment variables and files.
//
// Invariants: an unresolved placeholder or an invalid SASL config stops startup. While the broker is running,
// an unresolved placeholder is logged and the config keeps its weaker (static or default) value.
import type { MetadataImage } from './image/image.ts';
import { isSaslError } from './settings/broker-config-rules.ts';
import { applyDynamicConfigs, type BrokerConfig } from './settings/broker-settings.ts';
import type { Storage } from './storage.ts';
import type { Logger } from './telemetry/logger.ts';

/**
 * Returns a function that stops watching.
 * @throws Error if the current dynamic configs cannot be applied
 */
export function watchDynamicConfigs(
  { metadata, brokerIds }: Pick<Storage, 'metadata' | 'brokerIds'>,
  config: BrokerConfig,
  logger: Logger,
): () => Promise<void> {
  const findProblems = ({ brokerConfigs }: MetadataImage): string[] => {
    const problems = brokerIds.flatMap((id) => {
      const layers = ['', String(id)]
        .map((name) => brokerConfigs.get(name))
        .filter((layer) => layer !== undefined);
      if (layers.length === 0) return [];
      return [
        ...layers.flatMap((layer) => config.placeholders.resolve(layer).errors),
        ...applyDynamicConfigs(config, layers).errors.filter(isSaslError),
      ];
    });
    return [...new Set(problems)];
  };
  const atStartup = findProblems(metadata.image);
  if (atStartup.length > 0)
    throw new Error(`A dynamic broker config cannot be applied. ${atStartup.join(' ')}`);
  const unsubscribe = metadata.subscribe((image, previous) => {
    if (image.brokerConfigs === previous.brokerConfigs) return;
    for (const problem of findProblems(image))
      logger.error({ event: 'config.dynamic_ignored', problem }, 'dynamic broker config cannot be applied');
  });
  return async () => unsubscribe();
}
