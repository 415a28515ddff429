// The documentation table of the process's memory use on machines of several sizes.
import { memorySum, suitableMemory } from '@moldau/broker/fairness/memory-plan.ts';
import { brokerSettingsFrom } from '@moldau/broker/settings/broker-settings.ts';
import { markdownTable } from './replace-section.ts';

const MB = 1024 * 1024;
const MACHINES = [512, 1024, 2048, 4096];
const megabytes = (bytes: number): string => `${Math.ceil(bytes / MB).toLocaleString('en')} MB`;

/** Keyed by section name. */
export const MEMORY_SECTIONS: Readonly<Record<string, () => string>> = {
  'memory of the process': () => {
    const { settings } = brokerSettingsFrom('', []);
    return markdownTable(
      ['machine or container', '`moldau.memory.max.bytes`', 'maximum process memory'],
      MACHINES.map((machine, i) => {
        // By default, Node.js limits the heap to a quarter of the machine's memory.
        const memoryMaxBytes = suitableMemory(machine * MB, (machine * MB) / 4);
        const more = i === MACHINES.length - 1 ? ' or more' : '';
        const sum = memorySum({ ...settings, memoryMaxBytes });
        return [megabytes(machine * MB) + more, megabytes(memoryMaxBytes), megabytes(sum)];
      }),
    );
  },
};
