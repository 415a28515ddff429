// A project file after it has been validated, and the error for a file that is invalid.

import { MoldauError } from '@moldau/primitives';
import { SECRET_MASK } from '@moldau/primitives/config';
import type { CompatibilityLevel } from '@moldau/schemas/client/registry-client';
import type { SchemaType } from '@moldau/schemas/language';
import type { FileContent } from './file-definition.ts';

/** The keys that lead to a value, such as `['topics', 'clicks', 'partitions']`. */
export type Path = readonly PropertyKey[];

export interface Problem {
  readonly path: Path;
  readonly message: string;
}

type Named<Section extends 'topics' | 'queues' | 'services'> = Readonly<
  FileContent[Section][string] & { name: string }
>;

export interface ProjectTopic extends Omit<Named<'topics'>, 'schema'> {
  /** The configs that replace the broker's defaults. Only the topic of a captured table has them. */
  readonly defaultConfigs?: Readonly<Record<string, string>>;
}

export interface ProjectSchema {
  readonly subject: string;
  /** False if the file declares it in `schemas:`. */
  readonly isOnTopic: boolean;
  readonly path: Path;
  readonly type: SchemaType;
  readonly text: string;
  readonly compatibility: CompatibilityLevel | undefined;
  /** A reference without a version means the project's schema of that subject, or else the latest version. */
  readonly references: readonly { name: string; subject: string; version: number | undefined }[];
}

export interface ProjectConnector {
  readonly name: string;
  readonly absent: boolean;
  /** With the placeholders resolved. */
  readonly config: Readonly<Record<string, string>>;
  /** The values of the placeholders, by config name. They must never be shown. */
  readonly secrets: ReadonlyMap<string, readonly string[]>;
  /** The configs as the file has them. */
  readonly written: Readonly<Record<string, string>>;
}

/** A placeholder or a file from which an entry of the project takes a value. */
export interface ProjectInput {
  readonly kind: 'project' | 'topic' | 'queue' | 'schema' | 'connector' | 'service';
  readonly name: string;
  /** The config that has the placeholder. Undefined for the file of a schema or a connector. */
  readonly key: string | undefined;
  /** The placeholder or the path, as it is written. A placeholder says if its default applies. */
  readonly text: string;
  /** True if it reads a file outside of the project's directory, also through a symbolic link. */
  readonly isOutside: boolean;
}

export interface Project {
  /** Always defined if there are services. */
  readonly name: string | undefined;
  /** The absolute path of the directory that has the file. */
  readonly directory: string;
  /** The absolute paths of the project file, its `.env`, and its schema and connector files. */
  readonly files: readonly string[];
  readonly inputs: readonly ProjectInput[];
  readonly topics: readonly ProjectTopic[];
  /** Includes the schemas of the topics. Each follows those that it refers to. */
  readonly schemas: readonly ProjectSchema[];
  readonly queues: readonly Named<'queues'>[];
  readonly connectors: readonly ProjectConnector[];
  /** With the placeholders in `password` resolved. */
  readonly services: readonly Named<'services'>[];
  /** Returns the error for problems, with their line numbers. */
  readonly toError: (problems: readonly Problem[]) => ProjectError;
}

/** The project file is invalid, or the cluster would reject it. Nothing has been changed. */
export class ProjectError extends MoldauError {
  override readonly name = 'ProjectError';
  /** Each has the form `moldau.yaml:3:5: topics.clicks.partitions: must be a positive integer`. */
  readonly problems: readonly string[];

  constructor(problems: readonly string[]) {
    super('INVALID_PROJECT', problems.join('\n'));
    this.problems = problems;
  }
}

/** Masks the values of the connectors' placeholders in a message. */
export function hideSecrets(message: string, ...connectors: readonly ProjectConnector[]): string {
  const values = connectors.flatMap(({ secrets }) => [...secrets.values()].flat()).filter(Boolean);
  return values.reduce((text, value) => text.replaceAll(value, SECRET_MASK), message);
}
