// `npm run gen` writes packages/base/protocol/src/generated/ from schemas/. With `--check`, it writes nothing
// and exits with status 1 if a generated file is outdated, is missing or has no schema.
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { format, type FormatConfig } from 'oxfmt';
import { emitFile } from './emit-file.ts';
import { emitIncremental, emitIncrementalTable } from './emit-incremental.ts';
import { emitApiCodecs, emitApis, emitErrors } from './emit-tables.ts';
import { apiSchemas, loadSchemas } from './load-schemas.ts';

/**
 * The formatter config of the repository. Formatting the output lets the emitters ignore line breaks and
 * indentation.
 */
const configuration = JSON.parse(
  readFileSync(new URL('../../../../.oxfmtrc.json', import.meta.url), 'utf8'),
) as FormatConfig & { ignorePatterns?: unknown };
delete configuration.ignorePatterns;

async function formatCode(path: string, text: string): Promise<string> {
  const { code, errors } = await format(path, text, configuration);
  if (errors.length > 0) throw new Error(`${path}: emitted code does not parse: ${JSON.stringify(errors)}`);
  return code;
}

const output = fileURLToPath(new URL('../src/generated/', import.meta.url));
const check = process.argv.includes('--check');

const expected = await generate();
const present = new Set(listFiles(output));
const stale = [...expected].filter(
  ([path, text]) => !present.has(path) || readFileSync(output + path, 'utf8') !== text,
);
const orphans = [...present].filter((path) => !expected.has(path));

if (check) {
  for (const [path] of stale) console.error(`src/generated/${path} is out of date. Run npm run gen.`);
  for (const path of orphans) console.error(`src/generated/${path} has no schema. Run npm run gen.`);
  process.exitCode = stale.length + orphans.length > 0 ? 1 : 0;
} else {
  for (const [path, text] of stale) {
    mkdirSync(dirname(output + path), { recursive: true });
    writeFileSync(output + path, text);
  }
  for (const path of orphans) rmSync(output + path);
  console.log(`${expected.size} files, ${stale.length} written, ${orphans.length} removed`);
}

/** Returns the content of each file by its path relative to src/generated/. */
async function generate(): Promise<Map<string, string>> {
  const schemas = loadSchemas();
  const files = new Map<string, string>();
  for (const { path, schema } of schemas) {
    if (schema.messages.length === 0) continue;
    const incremental =
      schema.kind === 'api' && schema.listeners.includes('broker')
        ? emitIncremental(path, schema)
        : undefined;
    files.set(`${path}.ts`, emitFile(path, schema, incremental?.sharedFunctions));
    if (incremental !== undefined) files.set(`incremental/${path}.ts`, incremental.text);
  }
  files.set('apis.ts', emitApis(apiSchemas(schemas)));
  files.set('api-codecs.ts', emitApiCodecs(schemas));
  files.set('incremental-codecs.ts', emitIncrementalTable(schemas));
  files.set('errors.ts', emitErrors(readFileSync(new URL('../schemas/errors.txt', import.meta.url), 'utf8')));
  await Promise.all([...files].map(async ([path, text]) => files.set(path, await formatCode(path, text))));
  return files;
}

function listFiles(directory: string): string[] {
  mkdirSync(directory, { recursive: true });
  const entries = readdirSync(directory, { recursive: true, withFileTypes: true });
  return entries
    .filter((entry) => entry.isFile())
    .map((entry) =>
      `${entry.parentPath}/${entry.name}`.replaceAll('\\', '/').slice(output.length).replace(/^\/+/, ''),
    );
}
