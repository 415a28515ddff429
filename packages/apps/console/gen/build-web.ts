// Bundles web/ into static files for browsers.
//
//   DIR/index.html        the page
//   DIR/NAME-HASH.EXT.gz  scripts, styles and fonts, compressed with gzip; one script per lazily loaded view
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';

export const WEB_SOURCES = fileURLToPath(new URL('../web', import.meta.url));
export const REPOSITORY_ROOT = fileURLToPath(new URL('../../../..', import.meta.url));

/**
 * Writes the files into `directory`.
 *
 * @returns the bundled source files, relative to the repository root
 */
export async function buildWeb(directory: string): Promise<readonly string[]> {
  const { outputFiles, metafile } = await build({
    absWorkingDir: REPOSITORY_ROOT,
    entryPoints: ['main.tsx', 'color-scheme.ts', 'icon.svg'].map((name) => join(WEB_SOURCES, name)),
    outdir: directory,
    publicPath: '/assets',
    entryNames: '[name]-[hash]',
    loader: { '.woff2': 'file', '.svg': 'copy' },
    define: { 'process.env.NODE_ENV': '"production"' },
    bundle: true,
    splitting: true,
    format: 'esm',
    target: 'es2022',
    charset: 'utf8',
    minify: true,
    legalComments: 'none',
    metafile: true,
    write: false,
    logLevel: 'error',
  });
  mkdirSync(directory, { recursive: true });
  for (const { path, contents } of outputFiles) writeFileSync(`${path}.gz`, gzipSync(contents));

  const outputs = Object.entries(metafile.outputs);
  const findOutput = (name: string, extension: string): (typeof outputs)[number] =>
    outputs.find(([path]) => basename(path).startsWith(`${name}-`) && path.endsWith(extension))!;
  // Without these links, the browser would discover the shared chunks only after it has loaded main.js.
  const preloads = findOutput('main', '.js')[1]
    .imports.filter(({ kind }) => kind === 'import-statement')
    .map(({ path }) => `<link rel="modulepreload" href="/assets/${basename(path)}" />`);
  const page = readFileSync(join(WEB_SOURCES, 'index.html'), 'utf8')
    .replaceAll(
      /\/assets\/([a-z-]+)(\.[a-z]+)/g,
      (_, name: string, extension: string) => `/assets/${basename(findOutput(name, extension)[0])}`,
    )
    .replace('</head>', `${preloads.join('')}</head>`);
  writeFileSync(join(directory, 'index.html'), page);
  return Object.keys(metafile.inputs);
}
