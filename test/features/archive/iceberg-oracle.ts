// Runs IcebergOracle.java, which reads and changes tables with Apache Iceberg's own library.

import { join } from 'node:path';
import { ProgramProcess } from '@moldau/runtime/test-support';
import { installJava, SHORT_LIVED_JVM } from '../../harness/install-cache.ts';

export type OracleRow = Readonly<Record<string, unknown>>;

export interface IcebergOracle extends AsyncDisposable {
  /** Returns the rows, and the URLs of the files that the scan needs. */
  read(location: string, ...scan: Scan): Promise<{ rows: OracleRow[]; files: string[] }>;
  change(location: string, ...change: Change): Promise<void>;
}

export type UnsupportedChange = 'delete-row' | 'add-column' | 'repartition' | 'roll-back';
type Change = ['rewrite' | 'expire' | UnsupportedChange] | ['tag', name: string];
type Scan = [] | ['read-tag', name: string] | ['read-since', time: string];

/** @throws MissingToolError if a JDK or Maven is not installed */
export async function startIcebergOracle(hadoopConfigs: readonly string[] = []): Promise<IcebergOracle> {
  const { java, classPath } = await installIceberg();
  const waiting: PromiseWithResolvers<string>[] = [];
  const program = new ProgramProcess({
    name: 'the Iceberg library',
    command: [java, ...SHORT_LIVED_JVM, '-cp', classPath, 'IcebergOracle', ...hadoopConfigs],
    onLine: (line) => waiting.shift()!.resolve(line),
    onFailure: (error) => waiting.forEach(({ reject }) => reject(error)),
  });
  const call = async <Result>(location: string, [command = 'read', ...args]: readonly string[]) => {
    if (program.exit !== undefined) throw new Error(`${program.name} ${program.exit}`);
    const response = Promise.withResolvers<string>();
    waiting.push(response);
    program.child.stdin.write(`${JSON.stringify([command, location, ...args])}\n`);
    const { result, error } = JSON.parse(await response.promise) as { result: Result; error?: string };
    if (error !== undefined) throw new Error(`${command} ${location}: ${error}`);
    return result;
  };
  return {
    read: (location, ...scan) => call(location, scan),
    change: (location, ...change) => call(location, change),
    [Symbol.asyncDispose]: () => program.kill(),
  };
}

/** @throws MissingToolError if a JDK or Maven is not installed */
export function installIceberg(): ReturnType<typeof installJava> {
  const here = (file: string): string => join(import.meta.dirname, file);
  return installJava('iceberg', here('pom.xml'), [here('IcebergOracle.java')]);
}
