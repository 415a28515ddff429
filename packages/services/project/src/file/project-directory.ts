// Reads what a project file refers to: other files, and the values of placeholders.
//
//   ${env:NAME}        a variable of the environment, or else of the .env file in the directory
//   ${file:PATH}       the content of a file, without its last line break
//   ${file:PATH:KEY}, ${directory:PATH:FILE}      as in Kafka
//   $${...}            the text ${...}, which a separate worker can resolve

import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import { parseEnv } from 'node:util';
import {
  type ConfigProvider,
  ConfigProviderError,
  type ConfigProviders,
  directoryProvider,
  type Environment,
  envProvider,
  fileProvider,
  resolvePlaceholders,
} from '@moldau/primitives/config';
import { ProjectError } from './project.ts';

export class ProjectDirectory {
  /** The absolute paths of the files on which the project depends. */
  readonly files = new Set<string>();
  readonly path: string;
  readonly #providers: ConfigProviders;
  readonly #skipsSecrets: boolean;

  constructor(path: string, environment: Environment, skipsSecrets = false) {
    this.#skipsSecrets = skipsSecrets;
    this.path = path;
    const envFile = resolve(path, '.env');
    this.files.add(envFile);
    const readVariables = () => ({
      ...(existsSync(envFile) && parseEnv(this.read(envFile))),
      ...environment,
    });
    this.#providers = new Map<string, ConfigProvider>([
      ['env', (name) => envProvider(readVariables())(name)],
      ['file', (reference) => this.#readSecret(reference)],
      ['directory', (reference) => directoryProvider()(resolve(path, reference))],
    ]);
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

  /** @throws ProjectError */
  resolve(text: string, onResolved?: (value: string) => void): string {
    if (this.#skipsSecrets) return text;
    try {
      const parts = text.split('$${');
      return parts.map((part) => resolvePlaceholders(part, this.#providers, onResolved)).join('${');
    } catch (error) {
      throw error instanceof ConfigProviderError ? new ProjectError([error.message]) : error;
    }
  }

  #readSecret(reference: string): string {
    const path = resolve(this.path, reference);
    const hasKey = reference.replace(/^[A-Za-z]:[\\/]/, '').includes(':');
    if (hasKey) return fileProvider()(path);
    return directoryProvider()(`${dirname(path)}:${basename(path)}`).replace(/\r?\n$/, '');
  }
}
