// Reads a file of connector configs:
//
//   connectors:
//     archive:
//       connector.class: files
//       topics: clicks
//       directory: ./archive
//
// It also reads a single connector in any form that Kafka Connect's tools use: a JSON object with `name` and
// `config`, a bare config object, or a .properties file.
//
// Invariant: YAML scalars are read as strings, exactly as written. YAML would otherwise turn the password
// `007` into `7`.

import { readFileSync } from 'node:fs';
import { parse as parsePath } from 'node:path';
import type { RawConfig } from '@moldau/connect';
import { parseProperties } from '@moldau/primitives/config';
import { parse } from 'yaml';
import { usageFailure } from '../command/command-failure.ts';

/**
 * Returns the configs by connector name. The file name `-` means standard input.
 * @throws CommandFailure
 */
export function readConnectFile(file: string): Readonly<Record<string, RawConfig>> {
  let text: string;
  try {
    text = readFileSync(file === '-' ? 0 : file, 'utf8');
  } catch (error) {
    throw usageFailure(`Cannot read the file: ${(error as Error).message}`);
  }
  return parseConnectFile(text, file);
}

/**
 * Parses the text of a connector file. Returns the configs by connector name.
 * @throws CommandFailure if the text is invalid
 */
export function parseConnectFile(text: string, file: string): Readonly<Record<string, RawConfig>> {
  const content = file.endsWith('.properties') ? parsePropertiesFile(text, file) : parseYamlFile(text, file);
  if (isObject(content) && isObject(content.connectors)) {
    const others = Object.keys(content).filter((name) => name !== 'connectors');
    if (others.length > 0)
      throw usageFailure(
        `${file}: unknown top-level key "${others[0]}". Only "connectors:" is allowed.`,
        'Specify the broker connection with --brokers and the related options, or with a profile.',
      );
    const unconfigured = Object.entries(content.connectors).find(
      ([, connectorConfig]) => !isObject(connectorConfig),
    );
    if (unconfigured !== undefined)
      throw usageFailure(`${file}: connector ${unconfigured[0]} has no config.`);
    return content.connectors as Record<string, RawConfig>;
  }
  const config = isObject(content) && isObject(content.config) ? content.config : content;
  if (isObject(content) && isObject(config) && (content.name !== undefined || 'connector.class' in config)) {
    const name = [content.name, config.name].find((each) => typeof each === 'string');
    return { [name ?? (file === '-' ? 'connector' : parsePath(file).name)]: config };
  }
  throw usageFailure(
    `${file} has no "connectors:" section.`,
    'For example: connectors: { archive: { connector.class: files, topics: clicks, directory: ./archive } }',
  );
}

function parsePropertiesFile(text: string, file: string): unknown {
  const { entries, errors } = parseProperties(text);
  if (errors.length > 0) throw usageFailure(`${file}, ${errors[0]}.`);
  // Trim every value, as Kafka's config parser does.
  return Object.fromEntries(entries.map(({ key, value }) => [key, value.trim()]));
}

function parseYamlFile(text: string, file: string): unknown {
  try {
    // JSON permits repeated keys, and Kafka Connect configs often repeat "_comment". The last value applies.
    return parse(text, {
      schema: 'failsafe',
      customTags: ['null'],
      uniqueKeys: !text.trimStart().startsWith('{'),
    });
  } catch (error) {
    throw usageFailure(`${file} is not valid YAML: ${(error as Error).message}`);
  }
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
