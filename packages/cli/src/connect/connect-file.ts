// A file that says which connectors run:
//
//   connectors:
//     archive:
//       connector.class: files
//       topics: clicks
//       folder: ./archive
//
// or one connector as Kafka Connect's tools have it: { "name": "archive", "config": { … } }, or its .properties. JSON is YAML too.

import { readFileSync } from 'node:fs';
import type { GivenSettings } from '@moldau/connect/settings/check-settings.ts';
import { parseProperties } from '@moldau/primitives/properties.ts';
import { parse } from 'yaml';
import { usageFailure } from '../command/command-failure.ts';

/** Names to settings, of a file or, for `-`, standard input. @throws CommandFailure */
export function readConnectFile(file: string): Readonly<Record<string, GivenSettings>> {
  let text: string;
  try {
    text = readFileSync(file === '-' ? 0 : file, 'utf8');
  } catch (error) {
    throw usageFailure(`The file cannot be read: ${(error as Error).message}`);
  }
  return parseConnectFile(text, file);
}

/** @throws CommandFailure */
export function parseConnectFile(text: string, file: string): Readonly<Record<string, GivenSettings>> {
  const content = file.endsWith('.properties') ? properties(text, file) : yaml(text, file);
  if (isObject(content) && isObject(content.connectors)) {
    const others = Object.keys(content).filter((name) => name !== 'connectors');
    if (others.length > 0)
      throw usageFailure(
        `${file}: "${others[0]}" stands beside "connectors:", and means nothing there.`,
        'How to reach the brokers is said by --brokers and the other options, or a profile.',
      );
    const none = Object.entries(content.connectors).find(([, settings]) => !isObject(settings));
    if (none !== undefined) throw usageFailure(`${file}: connector ${none[0]} has no settings below it.`);
    return content.connectors as Record<string, GivenSettings>;
  }
  if (isObject(content) && typeof content.name === 'string')
    return { [content.name]: isObject(content.config) ? content.config : content };
  throw usageFailure(
    `${file} has no "connectors:" with their names below it.`,
    'For example: connectors: { archive: { connector.class: files, topics: clicks, folder: ./archive } }',
  );
}

function properties(text: string, file: string): unknown {
  const { entries, problems } = parseProperties(text);
  if (problems.length > 0) throw usageFailure(`${file}, ${problems[0]}.`);
  // Kafka's config parser trims every value.
  return Object.fromEntries(entries.map(({ key, value }) => [key, value.trim()]));
}

function yaml(text: string, file: string): unknown {
  try {
    return parse(text);
  } catch (error) {
    throw usageFailure(`${file} is no YAML: ${(error as Error).message}`);
  }
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
