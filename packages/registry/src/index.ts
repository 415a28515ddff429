// The public API of the schema registry.
export { LogUnavailableError } from './log/schema-log.ts';
