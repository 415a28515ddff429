// Reads what a project file refers to: other files, and the values of placeholders.
//
//   ${env:NAME}        a variable of the environment, or else of the .env file in the directory
//   ${env:NAME:-TEXT}  the same, or TEXT if the variable is unset or empty. TEXT is no secret.
//   ${file:PATH}       the content of a file, without its last line break
//   ${file:PATH:KEY}, ${directory:PATH:FILE}      as in Kafka
//   $${...}            the text ${...}, which a separate worker can resolve

import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, relative, resolve, sep } from 'node:path';
import { parseEnv } from 'node:util';
import {
  type ConfigProvider,
  ConfigProviderError,
  directoryProvider,
  type Environment,
  envProvider,
  fileProvider,
  findPlaceholders,
  resolvePlaceholders,
  splitReference,
  withErrorHint,
} from '@moldau/primitives/config';
import { ProjectError, type ProjectInput } from './project.ts';

/** The entry and the config for which a value is read. */
type Reader = Omit<ProjectInput, 'text' | 'isOutside'>;

interface Resolved {
  readonly value: string;
  readonly file: string | undefined;
  readonly isDefault?: boolean;
}

const WITH_DEFAULT = /^(:?[^:]+):-(.*)$/s;

export class ProjectDirectory {
  /** The absolute paths of the files on which the project depends. */
  readonly files = new Set<string>();
  /** Everything that the project's entries have read. */
  readonly inputs: ProjectInput[] = [];
  readonly path: string;
  readonly #environment: Environment;
  readonly #envFile: string;
  readonly #skipsSecrets: boolean;

  constructor(path: string, environment: Environment, skipsSecrets = false) {
    this.path = path;
    this.#environment = environment;
    this.#envFile = resolve(path, '.env');
    this.#skipsSecrets = skipsSecrets;
    this.files.add(this.#envFile);
  }

  /** @throws ProjectError */
  read(file: string): string {
    const path = resolve(this.path, file);
    this.files.add(path);
    try {
      return new TextDecoder('utf-8', { fatal: true }).decode(readFileSync(path));
    } catch (error) {
      throw new ProjectError([`Cannot read ${file}: ${(error as Error).message}`]);
    }
  }

  /** Reads the file of a schema or a connector. @throws ProjectError */
  readInput(file: string, kind: Reader['kind'], name: string): string {
    const text = this.read(file);
    const isOutside = this.#isOutside(resolve(this.path, file));
    // A key or a password can be valid JSON, which the error of a schema's parser would quote in a dry run.
    if (isOutside && /^\s*["\d-]\S*\s*$/.test(text))
      throw new ProjectError([
        `${file} is outside of the project, and has only one word. Copy it into the project.`,
      ]);
    this.inputs.push({ kind, name, key: undefined, text: file, isOutside });
    return text;
  }

  /**
   * @param onResolved receives each value that the file does not spell out
   * @throws ProjectError
   */
  resolve(text: string, reader: Reader, onResolved?: (value: string) => void): string {
    const mayBeSecret = findPlaceholders(text).some((each) => !/^\$\{env:[^:]+:-/.test(each));
    return this.#skipsSecrets && mayBeSecret ? text : this.resolveVisible(text, reader, onResolved);
  }

  /** Like `resolve`, but also if secrets are skipped. @throws ProjectError */
  resolveVisible(text: string, reader: Reader, onResolved?: (value: string) => void): string {
    if (/(?<!\$)\$\{env:[^{}]*\{/.test(text))
      throw new ProjectError(['a default cannot contain "{". Write that part after the placeholder']);
    const providers = new Map<string, ConfigProvider>();
    for (const provider of ['env', 'file', 'directory'] as const)
      providers.set(provider, (reference) => {
        const {
          value,
          file,
          isDefault = false,
        }: Resolved = provider === 'env'
          ? this.#readVariable(reference)
          : this.#readSecret(provider, reference);
        const isOutside = file !== undefined && this.#isOutside(file);
        const written = `\${${provider}:${reference}}`;
        this.inputs.push({ ...reader, text: isDefault ? `${written} (not set)` : written, isOutside });
        if (!isDefault) onResolved?.(value);
        return value;
      });
    for (const placeholder of findPlaceholders(text))
      if (text.includes(`$${placeholder}`))
        this.inputs.push({ ...reader, text: `$${placeholder}`, isOutside: false });
    try {
      const parts = text.split('$${');
      return parts.map((part) => resolvePlaceholders(part, providers)).join('${');
    } catch (error) {
      throw error instanceof ConfigProviderError ? new ProjectError([error.message]) : error;
    }
  }

  #readVariable(written: string): Resolved {
    const [, reference = written, fallback] = WITH_DEFAULT.exec(written) ?? [];
    const name = reference.replace(/^:/, '');
    const fromFile = existsSync(this.#envFile) ? parseEnv(this.read(this.#envFile)) : {};
    const variables = { ...fromFile, ...this.#environment };
    if (fallback !== undefined && !(Object.hasOwn(variables, name) && variables[name]))
      return { value: fallback, file: undefined, isDefault: true };
    const provider = envProvider(variables);
    const value = withErrorHint(provider, `. Set it, or add it to ${this.#envFile}`)(reference);
    const isFromFile = this.#environment[name] === undefined;
    return { value, file: isFromFile ? this.#envFile : undefined };
  }

  /** Splits the reference before it resolves the path, so that a ".." in the key cannot change the file. */
  #readSecret(provider: 'file' | 'directory', reference: string): { value: string; file: string } {
    if (provider === 'file' && !reference.replace(/^[A-Za-z]:[\\/]/, '').includes(':')) {
      const file = resolve(this.path, reference);
      return { value: directoryProvider()(`${dirname(file)}:${basename(file)}`).replace(/\r?\n$/, ''), file };
    }
    const { path, key } = splitReference(reference);
    const absolute = resolve(this.path, path);
    return provider === 'file'
      ? { value: fileProvider()(`${absolute}:${key}`), file: absolute }
      : { value: directoryProvider()(`${absolute}:${key}`), file: join(absolute, key) };
  }

  /** Only the native function treats a ".." in the target of a link as the operating system does. */
  #isOutside(file: string): boolean {
    const inner = relative(realpathSync.native(this.path), realpathSync.native(file));
    return inner.split(sep)[0] === '..' || isAbsolute(inner);
  }
}

/** Whether a value is only `${env:NAME:-}` and empty, and so counts as not written. */
export function isOmitted(written: string, resolved: string): boolean {
  return resolved === '' && /^\$\{env:[^{}]+:-\}$/.test(written);
}
