#!/usr/bin/env node
// Entry point of the CLI in a checkout. It is plain JavaScript so that it can enable Node's compile cache
// before the first TypeScript file loads.
import { enableCompileCache } from 'node:module';
import { fileURLToPath } from 'node:url';

// Node's default directory is not private. See ../src/compile-cache.ts.
enableCompileCache(fileURLToPath(new URL('../../../node_modules/.cache/moldau-compile', import.meta.url)));
await import('../src/main.ts');
