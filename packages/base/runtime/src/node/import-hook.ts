// Resolves the imports between Moldau's own modules without Node's resolver. Its file system calls would take
// about 10% of the installed CLI's startup time, and 30% of any program's in a checkout.
//
// The hook applies to everything that the thread loads after this file, so only a program may import it.
import { flushCompileCache, registerHooks } from 'node:module';

const own = import.meta.url.endsWith('.ts')
  ? { directory: new URL('../../../..', import.meta.url).href, extension: '.ts', format: 'module-typescript' }
  : { directory: new URL('.', import.meta.url).href, extension: '.js', format: 'module' };
const packageEntries = new Map<string, string>();
registerHooks({
  resolve(specifier, context, next) {
    // Node.js keeps each module's code cache in native memory until the cache is flushed.
    flushCompileCache();
    if (context.parentURL?.startsWith(own.directory) !== true) return next(specifier, context);
    const url = specifier.startsWith('.')
      ? new URL(specifier, context.parentURL).href
      : packageEntries.get(specifier);
    if (url?.endsWith(own.extension) === true) return { url, format: own.format, shortCircuit: true };
    const resolved = next(specifier, context);
    if (specifier.startsWith('@moldau/')) packageEntries.set(specifier, resolved.url);
    return resolved;
  },
});
