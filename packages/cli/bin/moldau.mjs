#!/usr/bin/env node
// Entry point of the installed CLI. It is plain JavaScript so that it can enable Node's compile cache before
// the first TypeScript file loads.
import { enableCompileCache } from 'node:module';

enableCompileCache();
await import('../src/main.ts');
