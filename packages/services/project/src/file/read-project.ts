// Reads a project file and everything that it refers to. It needs no cluster.
//
// Invariant: only connector configs and passwords, whose values no plan shows, can get a secret.

import { basename, dirname, resolve } from 'node:path';
import {
  type Environment,
  expandUnit,
  findPlaceholders,
  hasPlaceholder,
  parseProperties,
} from '@moldau/primitives/config';
import { detectSchemaType } from '@moldau/schemas/detect-schema-type';
import { z } from 'zod';
import { checkServices } from '../services/check-services.ts';
import { findCapturedTopicConfigs } from './captured-topics.ts';
import { configValue, type FileContent, fileDefinition } from './file-definition.ts';
import { isOmitted, ProjectDirectory } from './project-directory.ts';
import {
  type Path,
  type Problem,
  type Project,
  type ProjectConnector,
  ProjectError,
  type ProjectSchema,
} from './project.ts';
import { resolveVisiblePlaceholders } from './visible-placeholders.ts';
import { YamlFile } from './yaml-file.ts';

interface ReadOptions {
  /** Takes precedence over the `.env` beside the file. Default: `process.env`. */
  readonly environment?: Environment;
  /** The content of the file, if the caller has read it. */
  readonly text?: string;
  /** Resolves a connector config or a password only if it has defaults, so that no secret is needed. */
  readonly skipSecrets?: boolean;
}

interface SchemaDeclaration {
  readonly entry: FileContent['schemas'][string];
  readonly path: Path;
}

const configs = z.record(z.string(), configValue);
/** The bodies of POST /connectors and of PUT /connectors/NAME/config. */
const connectorJson = z.union([
  z
    .object({ name: z.string().exactOptional(), config: configs })
    .transform(({ config, ...name }) => ({ ...config, ...name })),
  configs,
]);

/** @throws ProjectError */
export function readProject(file: string, options: ReadOptions = {}): Project {
  const directory = new ProjectDirectory(
    dirname(resolve(file)),
    options.environment ?? process.env,
    options.skipSecrets,
  );
  const yaml = new YamlFile(file, options.text ?? directory.read(basename(file)));
  const content = yaml.validate(fileDefinition, (written, problems) =>
    resolveVisiblePlaceholders(written, directory, problems),
  );
  const reader = new SectionReader(directory);
  const connectors = reader.readConnectors(content.connectors);
  const project: Project = {
    name: content.name,
    directory: directory.path,
    topics: reader.readTopics(content.topics, connectors),
    schemas: reader.readSchemas(content),
    queues: reader.readQueues(content.queues),
    connectors,
    services: reader.readServices(content.services),
    files: [...directory.files],
    inputs: directory.inputs,
    toError: (problems) => yaml.toError(problems),
  };
  const problems = [...reader.problems, ...checkProject(project), ...checkServices(project)];
  if (problems.length > 0) throw yaml.toError(problems);
  return project;
}

function* checkProject({ name, services }: Project): Iterable<Problem> {
  if (name === undefined && services.length > 0)
    yield { path: ['services'], message: 'a project with services needs a name. Add "name:" at the top' };
  // Each service has an env file, and macOS and Windows ignore the case of file names.
  for (const [first, ...others] of Map.groupBy(services, (each) => each.name.toLowerCase()).values())
    for (const other of others)
      yield {
        path: ['services', other.name],
        message: `the name differs from that of the service ${first!.name} only in letter case. Rename one`,
      };
}

function withNames<Entry>(section: Readonly<Record<string, Entry>>): (Entry & { name: string })[] {
  return Object.entries(section).map(([name, entry]) => ({ ...entry, name }));
}

/** Resolves files, secrets and units. It continues after a problem, to report them all. */
class SectionReader {
  readonly problems: Problem[] = [];
  readonly #directory: ProjectDirectory;

  constructor(directory: ProjectDirectory) {
    this.#directory = directory;
  }

  readTopics(section: FileContent['topics'], connectors: Project['connectors']): Project['topics'] {
    return withNames(section).map((entry) => {
      const { schema: _, ...topic } = entry;
      const defaultConfigs = findCapturedTopicConfigs(topic, connectors);
      return {
        ...topic,
        configs: this.#expandUnits(['topics', topic.name, 'configs'], topic.configs),
        ...(defaultConfigs && { defaultConfigs }),
      };
    });
  }

  readQueues(section: FileContent['queues']): Project['queues'] {
    return withNames(section).map((queue) => ({
      ...queue,
      configs: this.#expandUnits(['queues', queue.name, 'configs'], queue.configs),
    }));
  }

  readSchemas(content: FileContent): ProjectSchema[] {
    const declarations = this.#findSchemas(content);
    const schemas: ProjectSchema[] = [];
    const visited = new Set<string>();
    const visit = (subject: string, referrers: readonly string[]): void => {
      const declaration = declarations.get(subject);
      if (declaration === undefined) return;
      const { path } = declaration;
      const chain = [...referrers, subject];
      if (referrers.includes(subject))
        this.problems.push({ path, message: `the references form a cycle: ${chain.join(' → ')}` });
      if (visited.has(subject)) return;
      visited.add(subject);
      const schema = this.#attempt(path, () => this.#readSchema(subject, declaration));
      if (schema === undefined) return;
      for (const each of schema.references) if (each.version === undefined) visit(each.subject, chain);
      schemas.push(schema);
    };
    for (const subject of declarations.keys()) visit(subject, []);
    return schemas;
  }

  readConnectors(section: FileContent['connectors']): ProjectConnector[] {
    return Object.entries(section).flatMap(
      ([name, entry]) => this.#attempt(['connectors', name], () => this.#readConnector(name, entry)) ?? [],
    );
  }

  readServices(section: FileContent['services']): Project['services'] {
    return withNames(section).map((service) => {
      const { name, password } = service;
      if (password === undefined) return service;
      const path = ['services', name, 'password'];
      const reader = { kind: 'service', name, key: 'password' } as const;
      const resolved = this.#attempt(path, () => this.#directory.resolve(password, reader));
      return { ...service, password: isOmitted(password, resolved ?? '') ? undefined : resolved };
    });
  }

  /** Returns the declarations by subject. */
  #findSchemas({ schemas, topics }: FileContent): Map<string, SchemaDeclaration> {
    const declarations = new Map<string, SchemaDeclaration>(
      Object.entries(schemas).map(([subject, entry]) => [subject, { entry, path: ['schemas', subject] }]),
    );
    for (const [name, { schema: entry, absent }] of Object.entries(topics)) {
      if (entry === undefined || absent === true) continue;
      const subject = `${name}-value`;
      const path = ['topics', name, 'schema'];
      if (declarations.has(subject))
        this.problems.push({ path, message: `"schemas" declares ${subject} too. Remove that entry` });
      declarations.set(subject, { entry, path });
    }
    return declarations;
  }

  #readSchema(subject: string, { entry, path }: SchemaDeclaration): ProjectSchema {
    const fields = typeof entry === 'string' ? { file: entry, references: {} } : entry;
    const { file, schema, compatibility } = fields;
    if ((file === undefined) === (schema === undefined))
      throw new ProjectError(['needs either "file" or "schema"']);
    const text = schema ?? this.#directory.readInput(file!, 'schema', subject);
    const type = fields.type ?? detectSchemaType(file ?? '', text);
    if (type === undefined)
      throw new ProjectError(['needs "type", or a file that ends in .avsc, .proto or .json']);
    const references = Object.entries(fields.references).map(([name, target]) => {
      const [, referenced = target, version] = /^(.+)@(\d{1,10})$/.exec(target) ?? [];
      return { name, subject: referenced, version: version === undefined ? undefined : Number(version) };
    });
    return { subject, isOnTopic: path[0] === 'topics', path, type, text, compatibility, references };
  }

  #readConnector(name: string, entry: FileContent['connectors'][string]): ProjectConnector {
    const { absent, ...fields } = typeof entry === 'string' ? this.#readConnectorFile(name, entry) : entry;
    const config: Record<string, string> = {};
    const secrets = new Map<string, string[]>();
    const written: Record<string, string> = {};
    if (absent === true) return { name, absent, config, secrets, written };
    if (!fields['connector.class']) throw new ProjectError(['needs "connector.class"']);
    if ((fields.name ?? name) !== name)
      throw new ProjectError([`its config has another name, "${fields.name}". Use one name`]);
    for (const [key, value] of Object.entries(fields)) {
      if (typeof value !== 'string' || key === 'name') continue;
      const keep = (secret: string): void => void secrets.set(key, [...(secrets.get(key) ?? []), secret]);
      const resolveValue = () => this.#directory.resolve(value, { kind: 'connector', name, key }, keep);
      const resolved = this.#attempt(['connectors', name, key], resolveValue) ?? '';
      if (isOmitted(value, resolved)) continue;
      written[key] = value;
      config[key] = resolved;
    }
    // The plan could not show a placeholder that consists of several parts.
    for (const [key, values] of secrets)
      if (
        values.some(hasPlaceholder) ||
        findPlaceholders(config[key]!).some((each) => !written[key]!.includes(`$${each}`))
      )
        this.problems.push({
          path: ['connectors', name, key],
          message: 'the resolved value contains ${NAME:...}, which the worker would try to resolve again',
        });
    return { name, absent: false, config: this.#expandUnits(['connectors', name], config), secrets, written };
  }

  #readConnectorFile(name: string, file: string): Record<string, string | boolean | null> {
    const text = this.#directory.readInput(file, 'connector', name);
    // Kafka Connect's JSON files often repeat "_comment".
    if (!file.endsWith('.properties'))
      return new YamlFile(file, text, { uniqueKeys: false }).validate(connectorJson);
    const { entries, errors } = parseProperties(text);
    if (errors.length > 0) throw new ProjectError([`${file} contains a malformed \\u escape`]);
    // Kafka's config parser trims every value too.
    return Object.fromEntries(entries.map(({ key, value }) => [key, value.trim()]));
  }

  #expandUnits<Value extends string | null>(
    path: Path,
    written: Readonly<Record<string, Value>>,
  ): Record<string, Value | string> {
    const expanded: Record<string, Value | string> = { ...written };
    for (const [name, value] of Object.entries(written)) {
      if (value === null) continue;
      const expansion = expandUnit(name, value);
      if (expansion.ok) expanded[name] = expansion.value;
      else this.problems.push({ path: [...path, name], message: `must be ${expansion.expected}` });
    }
    return expanded;
  }

  #attempt<Result>(path: Path, read: () => Result): Result | undefined {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof ProjectError)) throw error;
      this.problems.push(...error.problems.map((message) => ({ path, message })));
      return undefined;
    }
  }
}
