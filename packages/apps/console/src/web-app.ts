// Serves the page and its assets.
//
// A published package contains the built assets. In a source checkout, the first request gets them from a
// child process, which builds them unless they are cached. The console therefore never loads the bundler.
//
// Invariants:
// - Only files of the build are served. A request path is never used as a file path.
// - The content security policy allows no inline script and no other origin.
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import { Hono } from 'hono';

const PUBLISHED_ASSETS = fileURLToPath(new URL('console-web', import.meta.url));
const BUILD_PROGRAM = fileURLToPath(new URL('../gen/main.ts', import.meta.url));

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.woff2': 'font/woff2',
};

interface WebBuild {
  /** The page, with `{{nonce}}` where the style nonce belongs. */
  readonly page: string;
  /** The gzip-compressed assets by file name. Each name contains a hash of the content. */
  readonly assets: ReadonlyMap<string, Buffer<ArrayBuffer>>;
}

/** The component library writes its theme into `<style>` elements, which need the nonce. */
const contentSecurityPolicy = (nonce: string): string =>
  [
    "default-src 'none'",
    "script-src 'self'",
    `style-src 'self' 'nonce-${nonce}'`,
    "img-src 'self' data:",
    "font-src 'self'",
    "connect-src 'self'",
    "form-action 'self'",
    "base-uri 'none'",
    "frame-ancestors 'none'",
  ].join('; ');

export function createWebApp(onError: (error: unknown) => void): Hono {
  let loading: Promise<WebBuild> | undefined;
  const load = (): Promise<WebBuild> =>
    (loading ??= loadWebBuild().catch((error: unknown) => {
      loading = undefined;
      throw error;
    }));
  const app = new Hono();
  // A registry client whose URL lacks the path would get the page with the status 200, and retry forever.
  app.use(async (c, next) => {
    if (c.req.header('accept')?.includes('vnd.schemaregistry') !== true) return next();
    const message = 'This is the web console. A broker serves its schema registry under /schema-registry.';
    return c.json({ error_code: 404, message }, 404);
  });
  app.get('/assets/:name', async (c) => {
    const name = c.req.param('name');
    const compressed = (await load()).assets.get(name);
    if (compressed === undefined) return c.text('No such asset. Reload the page.\n', 404);
    const headers = {
      'content-type': CONTENT_TYPES[extname(name)] ?? 'application/octet-stream',
      'cache-control': 'public, max-age=31536000, immutable',
      'x-content-type-options': 'nosniff',
      vary: 'accept-encoding',
    };
    return /\bgzip\b/.test(c.req.header('accept-encoding') ?? '')
      ? c.body(compressed, 200, { ...headers, 'content-encoding': 'gzip' })
      : c.body(await promisify(gunzip)(compressed), 200, headers);
  });
  app.get('*', async (c) => {
    const nonce = randomBytes(16).toString('base64');
    return c.html((await load()).page.replaceAll('{{nonce}}', nonce), 200, {
      'content-security-policy': contentSecurityPolicy(nonce),
      'cache-control': 'no-store',
      'cross-origin-opener-policy': 'same-origin',
      'referrer-policy': 'same-origin',
      'x-content-type-options': 'nosniff',
    });
  });
  app.onError((error, c) => {
    onError(error);
    return c.text("The console's page could not be loaded. See the server's log.\n", 500);
  });
  return app;
}

async function loadWebBuild(): Promise<WebBuild> {
  const directory = existsSync(PUBLISHED_ASSETS)
    ? PUBLISHED_ASSETS
    : (await promisify(execFile)(process.execPath, [BUILD_PROGRAM])).stdout.trim();
  const assets = new Map<string, Buffer<ArrayBuffer>>();
  for (const file of await readdir(directory))
    if (file.endsWith('.gz')) assets.set(file.slice(0, -'.gz'.length), await readFile(join(directory, file)));
  return { page: await readFile(join(directory, 'index.html'), 'utf8'), assets };
}
