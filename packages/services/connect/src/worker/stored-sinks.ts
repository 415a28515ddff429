// Finds the sinks among a worker's connectors, with their groups and topics.
//
// Invariant: no config is validated here, because a sink that cannot start still needs its records.

import { resolvePlaceholders } from '@moldau/primitives/config';
import type { ConnectorDefinition } from '../api/connector.ts';
import { toConfigString } from '../config/parse-config.ts';
import type { WatchedSink } from '../lifecycle/sink-survey.ts';
import type { ConnectorAccess } from '../plan/connector-access.ts';
import { findRegisteredConnector } from '../plan/connector-registry.ts';
import { resolveConfigAliases, sinkGroupId } from '../sink/sink-config.ts';
import type { StoredConnector } from './config-store.ts';

interface Options {
  readonly plugins: readonly ConnectorDefinition[];
  readonly access: ConnectorAccess;
}

export function storedSinks(
  connectors: readonly StoredConnector[],
  { plugins, access }: Options,
): (WatchedSink & { readonly isStopped: boolean })[] {
  return connectors.flatMap((connector) => {
    const found = findRegisteredConnector(connector.config['connector.class'], plugins);
    // A connector whose plugin is missing can be a sink.
    if (typeof found !== 'string' && found.kind === 'source') return [];
    const read = (name: string): string | undefined => readConfig(connector, name, access) || undefined;
    const pattern = read('topics.regex');
    return {
      connector: connector.name,
      group: findSinkGroup(connector, access),
      isStopped: connector.targetState === 'STOPPED',
      startsAtEnd: read('auto.offset.reset')?.toLowerCase() === 'latest',
      config: {
        topics: pattern === undefined ? (read('topics')?.match(/[^\s,]+/g) ?? []) : undefined,
        'topics.regex': pattern,
        'errors.deadletterqueue.topic.name': read('errors.deadletterqueue.topic.name'),
      },
    };
  });
}

export function findSinkGroup(connector: StoredConnector, access: ConnectorAccess): string {
  return sinkGroupId(connector.name, readConfig(connector, 'group.id', access));
}

function readConfig({ config }: StoredConnector, name: string, access: ConnectorAccess): string {
  const configured = toConfigString(resolveConfigAliases(config)[name]) ?? '';
  try {
    return resolvePlaceholders(configured, access.providers);
  } catch {
    // The sink's tasks fail with the same error, and report it.
    return configured;
  }
}
