// Exports the services that a project has applied. Intent cannot be read from ACLs that were added by hand.

import type { Target } from '../plan/change.ts';
import { ProjectError } from '../file/project.ts';
import type { Intents } from './service-definition.ts';
import { readServiceRecords } from './service-records.ts';

/**
 * @param name of the project. Default: the only one in the cluster.
 * @throws ProjectError if that is ambiguous
 */
export async function exportServices(
  target: Target,
  name: string | undefined,
): Promise<{ name: string | undefined; services: Map<string, Intents> }> {
  const records = await readServiceRecords(target, { isOptional: name === undefined });
  const projects = [...new Set(records.values().map(({ project }) => project))].sort();
  if (name === undefined && projects.length > 1)
    throw new ProjectError([`The projects ${projects.join(', ')} have services. Choose one with --name.`]);
  const chosen = name ?? projects[0];
  const own = records.entries().filter(([, { project }]) => project === chosen);
  return { name: chosen, services: new Map(own.map(([service, { intents }]) => [service, intents])) };
}
