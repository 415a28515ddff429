// The documentation table of the process's memory use on machines of several sizes.
import { maxResidentBytes, defaultMemoryLimit } from '@moldau/broker/fairness/memory-plan.ts';
import { parseBrokerConfig } from '@moldau/broker/settings/broker-settings.ts';
import { markdownTable } from './replace-section.ts';

const MB = 1024 * 1024;
const MACHINE_SIZES_MB = [512, 1024, 2048, 4096];
const megabytes = (bytes: number): string => `${Math.ceil(bytes / MB).toLocaleString('en')} MB`;

/** Keyed by section name. */
export const MEMORY_SECTIONS: Readonly<Record<string, () => string>> = {
  'memory of the process': () => {
    const { config } = parseBrokerConfig('', []);
    return markdownTable(
      ['machine or container', '`moldau.memory.max.bytes`', 'maximum process memory'],
      MACHINE_SIZES_MB.map((machine, i) => {
        // By default, Node.js limits the heap to a quarter of the machine's memory.
        const memoryMaxBytes = defaultMemoryLimit(machine * MB, (machine * MB) / 4);
        const suffix = i === MACHINE_SIZES_MB.length - 1 ? ' or more' : '';
        const sum = maxResidentBytes({ ...config, memoryMaxBytes });
        return [megabytes(machine * MB) + suffix, megabytes(memoryMaxBytes), megabytes(sum)];
      }),
    );
  },
};
