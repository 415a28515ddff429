// The options that select a quota entity: --user, --client and --ip. The value <default> selects the default
// entity of that type.

import type { Command } from 'commander';
import type { QuotaEntity } from '@moldau/client/admin';

export interface EntityOptions {
  readonly user?: string;
  readonly client?: string;
  readonly ip?: string;
}

const DEFAULT_ENTITY = '<default>';

export function addEntityOptions(command: Command): Command {
  return command
    .option('-u, --user <name>', `a user, or "${DEFAULT_ENTITY}"`)
    .option('-i, --client <id>', `a client id, or "${DEFAULT_ENTITY}"`)
    .option('--ip <address>', `an IP address, or "${DEFAULT_ENTITY}"`);
}

export function toQuotaEntity({ user, client, ip }: EntityOptions): QuotaEntity {
  const name = (text: string): string | null => (text === DEFAULT_ENTITY ? null : text);
  return {
    ...(user === undefined ? {} : { user: name(user) }),
    ...(client === undefined ? {} : { 'client-id': name(client) }),
    ...(ip === undefined ? {} : { ip: name(ip) }),
  };
}

export function formatEntity(entity: QuotaEntity): string {
  return Object.entries(entity)
    .filter(([, name]) => name !== undefined)
    .map(([kind, name]) => `${kind} ${(name as string | null) ?? DEFAULT_ENTITY}`)
    .join(', ');
}
